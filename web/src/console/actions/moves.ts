import { call } from '../api/client'
import type { Convoy, Migration, PlacementPolicy, PlanRebalanceResponse } from '../api/types'
import { phaseOf } from '../model/moves'
import { readList } from '../model/format'
import { words } from '../strings/words.svelte'
import { isSet, text, type Action } from './action'
import { pace, paceFields, rate } from './pace'

const pause = (m: Migration, paused: boolean): Action => ({
  title: paused ? words.t.actions.pause : words.t.actions.resume,
  scope: 'move',
  async run(_, mutation) {
    await call('TuneMigration', { number: m.number, paused, mutation })
    return { lines: [paused ? words.t.results.paused : words.t.results.resumed] }
  },
})

const throttle = (m: Migration): Action => ({
  title: words.t.actions.throttle,
  scope: 'move',
  fields: [
    { key: 'throttle', label: words.t.fields.throttle, hint: words.t.fields.throttleHint, api: 'max_bytes_per_s' },
  ],
  values: { throttle: Number(m.maxBytesPerS ?? 0) ? `${Number(m.maxBytesPerS) / 1e6}MB` : '' },
  async run(v, mutation) {
    const most = rate(v)
    await call('TuneMigration', { number: m.number, maxBytesPerS: most ?? '0', mutation })
    return { lines: [most ? words.t.results.bounded(words.f.bytes(most)) : words.t.results.unbounded] }
  },
})

const switchNow = (m: Migration): Action => ({
  title: words.t.actions.switchNow,
  scope: 'move',
  async run(_, mutation) {
    await call('TuneMigration', { number: m.number, aheadUntilUs: '0', mutation })
    return { lines: [words.t.results.switched(m.slug ?? '', m.to ?? '')] }
  },
})

const cancel = (m: Migration): Action => ({
  title: words.t.actions.cancelMove,
  scope: 'move',
  async run(_, mutation) {
    await call('CancelMigration', { number: m.number, mutation })
    return { lines: [words.t.results.stays(m.slug ?? '', m.from ?? '')] }
  },
})

const reverse = (m: Migration): Action => ({
  title: words.t.actions.reverse,
  scope: 'move',
  async run(_, mutation) {
    const r = await call('MoveWorkspace', { workspace: m.workspace, toCell: m.from, mutation })
    const is = r.migration ?? {}
    return {
      lines: [words.t.results.moves(is.slug ?? '', is.from ?? '', is.to ?? '')],
      verdicts: r.verdicts,
      here: m.to,
    }
  },
})

const finalize = (m: Migration): Action => ({
  title: words.t.actions.finalize,
  scope: 'move',
  async run(_, mutation) {
    await call('FinalizeMigration', { number: m.number, mutation })
    return { lines: [words.t.results.dropped(m.from ?? '')] }
  },
})

/** Returns the actions available in a move's current phase. */
export function actionsOf(m: Migration): Action[] {
  switch (phaseOf(m)) {
    case 'copying':
      return [pause(m, true), throttle(m), cancel(m)]
    case 'paused':
    case 'later':
      return [pause(m, false), throttle(m), cancel(m)]
    case 'ready':
      return [switchNow(m), cancel(m)]
    case 'switching':
      return [cancel(m)]
    case 'moved':
      return [reverse(m), finalize(m)]
    case 'finished':
      return [reverse(m)]
    default:
      return []
  }
}

export const stopConvoy = (c: Convoy): Action => ({
  title: words.t.actions.stopConvoy,
  scope: 'move',
  async run(_, mutation) {
    await call('StopConvoy', { id: c.id, mutation })
    return { lines: [words.t.results.convoyStops] }
  },
})

/** Returns the rebalance action, which executes exactly the plan that it previewed. */
export const rebalance = (): Action => {
  let plan: PlanRebalanceResponse | undefined
  const { t, f } = words
  return {
    title: t.actions.rebalance,
    scope: 'move',
    fields: [{ key: 'atOnce', label: t.fields.atOnce, kind: 'number', api: 'at_once' }, ...paceFields()],
    values: { atOnce: '2', pauseMax: '2' },
    async run(v, mutation) {
      if (mutation.dryRun) plan = await call('PlanRebalance', {})
      if (!plan?.id) return { lines: [t.results.balanced], nothing: true }
      const convoy = { plan: plan.id, atOnce: Number(text(v, 'atOnce')), ...pace(v) }
      const r = await call('StartConvoy', { convoy, mutation })
      const count = r.convoy?.workspaces ?? 0
      const why = plan.moves?.map((m) => `${m.slug}: ${m.why}`) ?? []
      return { lines: [t.results.leave(f.count(count)), ...why], moves: r.migrations, count }
    },
  }
}

export const setPolicy = (p: PlacementPolicy): Action => {
  const { t } = words
  return {
    title: t.actions.policy,
    scope: 'move',
    fields: [
      { key: 'automatic', label: t.fields.automatic, kind: 'check' },
      { key: 'perHour', label: t.fields.perHour, kind: 'number', api: 'policy.moves_per_hour' },
      { key: 'headroom', label: t.fields.headroom, kind: 'number', api: 'policy.headroom' },
      { key: 'windows', label: t.fields.windows, hint: t.fields.windowsHint, api: 'policy.windows' },
      { key: 'pauseMax', label: t.fields.pauseMax, kind: 'number', api: 'policy.pause_max_us' },
    ],
    values: {
      automatic: p.automatic ?? false,
      perHour: String(p.movesPerHour ?? 20),
      headroom: String(Math.round((p.headroom ?? 0.2) * 100)),
      windows: (p.windows ?? []).join('; '),
      pauseMax: String(Number(p.pauseMaxUs ?? 2e6) / 1e6),
    },
    async run(v, mutation) {
      const policy = {
        automatic: isSet(v, 'automatic'),
        movesPerHour: Number(text(v, 'perHour')),
        headroom: Number(text(v, 'headroom')) / 100,
        // Split on semicolons, because a window separates its days with commas.
        windows: readList(text(v, 'windows'), /[;\n]/),
        pauseMaxUs: String(Math.round(Number(text(v, 'pauseMax')) * 1e6)),
      }
      await call('SetPlacementPolicy', { policy, mutation: { ...mutation, expectedVersion: p.version } })
      return { lines: [policy.automatic ? t.results.automatic : t.results.manual] }
    },
  }
}
