import { call } from '../api/client'
import type { Convoy, Migration, PlacementPolicy, PlanRebalanceResponse } from '../api/types'
import { fleet } from '../model/fleet.svelte'
import { phaseOf } from '../model/moves'
import { parseList } from '../model/format'
import { i18n } from '../strings/i18n.svelte'
import { isSet, text, type Action } from './action'
import { moveLimits, limitFields, rate } from './limits'

/** Returns a warning if a move takes the workspace to another region. */
export function regionWarning(m: Migration): string | undefined {
  const [from, to] = [m.from, m.to].map((id) => fleet.value?.cells.find((c) => c.id === id)?.region)
  return from && to && from !== to ? i18n.t.results.changesRegion(from, to) : undefined
}

const pause = (m: Migration, paused: boolean): Action => ({
  title: paused ? i18n.t.actions.pause : i18n.t.actions.resume,
  scope: 'move',
  async run(_, mutation) {
    await call('TuneMigration', { number: m.number, paused, mutation })
    return { lines: [paused ? i18n.t.results.paused : i18n.t.results.resumed] }
  },
})

const throttle = (m: Migration): Action => ({
  title: i18n.t.actions.throttle,
  scope: 'move',
  fields: [
    { key: 'throttle', label: i18n.t.fields.throttle, hint: i18n.t.fields.throttleHint, api: 'max_bytes_per_s' },
  ],
  values: { throttle: Number(m.maxBytesPerS ?? 0) ? `${Number(m.maxBytesPerS) / 1e6}MB` : '' },
  async run(v, mutation) {
    const limit = rate(v)
    await call('TuneMigration', { number: m.number, maxBytesPerS: limit ?? '0', mutation })
    return { lines: [limit ? i18n.t.results.bounded(i18n.f.bytes(limit)) : i18n.t.results.unbounded] }
  },
})

const cutOverNow = (m: Migration): Action => ({
  title: i18n.t.actions.cutOverNow,
  scope: 'move',
  async run(_, mutation) {
    await call('TuneMigration', { number: m.number, aheadUntilUs: '0', mutation })
    return { lines: [i18n.t.results.switched(m.slug ?? '', m.to ?? '')] }
  },
})

const cancel = (m: Migration): Action => ({
  title: i18n.t.actions.cancelMove,
  scope: 'move',
  async run(_, mutation) {
    await call('CancelMigration', { number: m.number, mutation })
    return { lines: [i18n.t.results.stays(m.slug ?? '', m.from ?? '')] }
  },
})

const reverse = (m: Migration): Action => ({
  title: i18n.t.actions.reverse,
  scope: 'move',
  async run(_, mutation) {
    const r = await call('MoveWorkspace', { workspace: m.workspace, toCell: m.from, mutation })
    const migration = r.migration ?? {}
    return {
      lines: [i18n.t.results.moves(migration.slug ?? '', migration.from ?? '', migration.to ?? '')],
      warning: regionWarning(migration),
      verdicts: r.verdicts,
      currentCell: m.to,
    }
  },
})

const finalize = (m: Migration): Action => ({
  title: i18n.t.actions.finalize,
  scope: 'move',
  async run(_, mutation) {
    await call('FinalizeMigration', { number: m.number, mutation })
    return { lines: [i18n.t.results.dropped(m.from ?? '')] }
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
      return [cutOverNow(m), cancel(m)]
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

export const stopBatch = (c: Convoy): Action => ({
  title: i18n.t.actions.stopBatch,
  scope: 'move',
  async run(_, mutation) {
    await call('StopConvoy', { id: c.id, mutation })
    return { lines: [i18n.t.results.batchStops] }
  },
})

/** Returns the rebalance action, which executes exactly the plan that it previewed. */
export const rebalance = (): Action => {
  let plan: PlanRebalanceResponse | undefined
  const { t, f } = i18n
  return {
    title: t.actions.rebalance,
    scope: 'move',
    fields: [{ key: 'atOnce', label: t.fields.concurrency, kind: 'number', api: 'at_once' }, ...limitFields()],
    values: { atOnce: '2', pauseMax: '2' },
    async run(v, mutation) {
      if (mutation.dryRun) plan = await call('PlanRebalance', {})
      if (!plan?.id) return { lines: [t.results.balanced], noop: true }
      const convoy = { plan: plan.id, atOnce: Number(text(v, 'atOnce')), ...moveLimits(v) }
      const r = await call('StartConvoy', { convoy, mutation })
      const count = r.migrations?.length ?? 0
      const why = plan.moves?.map((m) => `${m.slug}: ${m.why}`) ?? []
      const standbys = (plan.standbyMoves ?? []).map((m) =>
        t.results.standbyMove(m.slug ?? '', m.from ?? '', m.to ?? '', m.why ?? ''),
      )
      const workspaces = count ? t.results.leave(f.count(count)) : t.results.leaveNone
      return { lines: [workspaces, ...why, ...standbys], moves: r.migrations, count }
    },
  }
}

export const setPolicy = (p: PlacementPolicy): Action => {
  const { t } = i18n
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
        windows: parseList(text(v, 'windows'), /[;\n]/),
        pauseMaxUs: String(Math.round(Number(text(v, 'pauseMax')) * 1e6)),
      }
      await call('SetPlacementPolicy', { policy, mutation: { ...mutation, expectedVersion: p.version } })
      return { lines: [policy.automatic ? t.results.automatic : t.results.manual] }
    },
  }
}
