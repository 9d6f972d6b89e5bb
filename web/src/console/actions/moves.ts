import { msPer } from '../../ui/values'
import { call } from '../api/client'
import type {
  Convoy,
  Migration,
  MoveForecast,
  MoveWorkspaceRequest,
  Mutation,
  PlacementPolicy,
  PlanRebalanceResponse,
} from '../api/types'
import { fleet } from '../model/fleet.svelte'
import { phaseOf } from '../model/moves'
import { parseList } from '../model/format'
import { serverText } from '../model/server-text'
import { i18n } from '../strings/i18n.svelte'
import { amount, isSet, micros, text, type Action, type Preview } from './action'
import { integer, percent } from './fields'
import { batchDefaults, batchFields, batchLimits, pauseField, throttleField } from './limits'

/** Returns a warning if a move takes the workspace to another region. */
function regionWarning(m: Migration): string | undefined {
  const [from, to] = [m.from, m.to].map((id) => fleet.value?.cells.find((c) => c.id === id)?.region)
  return from && to && from !== to ? i18n.t.results.changesRegion(from, to) : undefined
}

function forecastLines(c: MoveForecast | undefined): string[] {
  if (!c) return []
  const { t, f } = i18n
  const lines = [t.results.forecast(f.count(c.changes), f.bytes(c.bytes))]
  if (Number(c.pauseUs ?? 0))
    lines.push(t.results.takes(f.time(Number(c.copyUs ?? 0) / 1000), f.time(Number(c.pauseUs) / 1000)))
  return lines
}

/** Previews or starts a move. An accepted loss applies only to the previewed cell, so the move then goes there. */
export async function startMove(
  request: MoveWorkspaceRequest,
  mutation: Mutation,
  confirmed?: Preview,
): Promise<Preview> {
  const { t, f } = i18n
  const consent = confirmed?.losses?.length
    ? { toCell: confirmed.targetCell, toRegion: undefined, allowProtectionLoss: true }
    : {}
  const r = await call('MoveWorkspace', { ...request, ...consent, forecast: mutation.dryRun, mutation })
  const m = r.migration ?? {}
  return {
    lines: [
      t.results.moves(m.slug ?? '', m.from ?? '', m.to ?? ''),
      ...(request.notBeforeUs ? [t.results.startsAt(f.exact(request.notBeforeUs))] : []),
      request.aheadUntilUs ? t.results.awaitsCutover(f.exact(request.aheadUntilUs)) : t.results.cutsOver,
      ...forecastLines(r.forecast),
    ],
    warning: regionWarning(m),
    losses: r.lostProtections?.length ? [{ slug: m.slug, protections: r.lostProtections }] : [],
    verdicts: r.verdicts,
    currentCell: m.from,
    targetCell: m.to,
  }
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
  fields: [throttleField()],
  values: { throttle: Number(m.maxBytesPerS ?? 0) || undefined },
  async run(v, mutation) {
    const limit = amount(v, 'throttle') ?? 0
    await call('TuneMigration', { number: m.number, maxBytesPerS: String(limit), mutation })
    return { lines: [limit ? i18n.t.results.bounded(i18n.f.setting.byteRate(limit)) : i18n.t.results.unbounded] }
  },
})

const cutOverNow = (m: Migration): Action => ({
  title: i18n.t.actions.cutOverNow,
  scope: 'move',
  continues: true,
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
  continues: true,
  run: (_, mutation, confirmed) => startMove({ workspace: m.workspace, toCell: m.from }, mutation, confirmed),
})

const finalize = (m: Migration): Action => ({
  title: i18n.t.actions.finalize,
  scope: 'move',
  continues: true,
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
    default:
      return [...(m.canMoveBack ? [reverse(m)] : []), ...(m.canFinalize ? [finalize(m)] : [])]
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
    continues: true,
    fields: batchFields(),
    values: batchDefaults,
    async run(v, mutation) {
      if (mutation.dryRun) plan = await call('PlanRebalance', {})
      if (!plan?.id) return { lines: [t.results.balanced], noop: true }
      const convoy = { plan: plan.id, ...batchLimits(v) }
      const r = await call('StartConvoy', { convoy, mutation })
      const count = r.migrations?.length ?? 0
      const why = plan.moves?.map((m) => `${m.slug}: ${serverText(m.why ?? '', t)}`) ?? []
      const standbys = (plan.standbyMoves ?? []).map((m) =>
        t.results.standbyMove(m.slug ?? '', m.from ?? '', m.to ?? '', serverText(m.why ?? '', t)),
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
      { key: 'perHour', label: t.fields.perHour, ...integer(1, 10_000), required: true, api: 'moves_per_hour' },
      { key: 'headroom', label: t.fields.headroom, ...percent(0, 0.9), required: true, api: 'headroom' },
      {
        key: 'windows',
        label: t.fields.windows,
        hint: t.fields.windowsHint,
        expected: t.expected.windows,
        api: 'windows',
      },
      pauseField(),
    ],
    values: {
      automatic: p.automatic ?? false,
      perHour: p.movesPerHour ?? 20,
      headroom: p.headroom ?? 0.2,
      windows: (p.windows ?? []).join('; '),
      pauseMax: Number(p.pauseMaxUs ?? 0) / 1000 || 2 * msPer.s,
    },
    async run(v, mutation) {
      const policy = {
        automatic: isSet(v, 'automatic'),
        movesPerHour: amount(v, 'perHour'),
        headroom: amount(v, 'headroom'),
        // Split on semicolons, because a window separates its days with commas.
        windows: parseList(text(v, 'windows'), /[;\n]/),
        pauseMaxUs: micros(amount(v, 'pauseMax')),
      }
      await call('SetPlacementPolicy', { policy, mutation: { ...mutation, expectedVersion: p.version } })
      return { lines: [policy.automatic ? t.results.automatic : t.results.manual] }
    },
  }
}
