import { call } from '../api/client'
import type { FailoverResponse, Workspace } from '../api/types'
import { serverText } from '../model/server-text'
import { i18n } from '../strings/i18n.svelte'
import { isSet, text, type Action, type Preview } from './action'

const skippedShown = 12

export const setStandby = (w: Workspace, cells: { region: string; cell: string }[]): Action => {
  const { t } = i18n
  const policy = w.standbyPolicy || 'none'
  return {
    title: t.actions.setStandby,
    scope: 'place',
    fields: [
      {
        key: 'policy',
        label: t.standby.cell,
        kind: 'select',
        options: [
          ['auto', t.standby.auto],
          ...cells.filter((c) => c.cell !== w.cell).map((c): [string, string] => [c.cell, `${c.region}: ${c.cell}`]),
          ['none', t.standby.statuses.none],
        ],
      },
      { key: 'allowQuorumLoss', label: t.standby.allowQuorumLoss, kind: 'check' },
    ],
    values: { policy: policy === 'none' ? 'auto' : policy, allowQuorumLoss: w.allowQuorumLoss ?? false },
    async run(v, mutation) {
      const [standbyPolicy, allowQuorumLoss] = [text(v, 'policy'), isSet(v, 'allowQuorumLoss')]
      const r = await call('UpdateWorkspace', { workspace: w.id, standbyPolicy, allowQuorumLoss, mutation })
      const slug = w.slug ?? ''
      if (standbyPolicy === 'none')
        return policy === 'none'
          ? { lines: [t.standby.absent], noop: true }
          : { lines: [t.standby.removed(slug)], warning: t.standby.noFailover }
      const from = w.standby?.cell
      const to = r.workspace?.standby?.cell ?? r.standbyVerdicts?.find((c) => c.chosen)?.cell ?? standbyPolicy
      const warnings = [
        ...(from && from !== to ? [t.standby.replaced(from)] : []),
        ...(r.warnings ?? []).map((warning) => serverText(warning, t)),
      ]
      return {
        lines: from === to ? [t.standby.kept(to)] : [t.standby.seeded(slug, to), t.standby.latency],
        warning: warnings.join(' '),
        verdicts: r.standbyVerdicts,
        currentCell: w.cell,
      }
    },
  }
}

function failoverPreview(r: FailoverResponse): Preview {
  const { t, f } = i18n
  const [count, skipped] = [r.promotedCount ?? 0, (r.skipped ?? []).slice(0, skippedShown)]
  const unlisted = (r.skippedCount ?? 0) - skipped.length
  const forced = r.promoted?.find((p) => p.forced)
  const loss = Number(forced?.lossFromUs ?? 0) ? t.failover.lossSince(f.exact(forced?.lossFromUs)) : t.failover.loss
  return {
    lines: [
      ...skipped.map((s) => t.failover.skipped(s.slug ?? '', serverText(s.reason ?? '', t))),
      ...(unlisted > 0 ? [t.failover.moreSkipped(f.count(unlisted))] : []),
      ...(forced ? [] : [count ? t.failover.promoted(f.count(count)) : t.failover.nothing]),
    ],
    warning: forced ? `${loss} ${t.failover.locked}` : count ? t.failover.unprotected : undefined,
    moves: r.promoted?.map(({ workspace, slug, from, to }) => ({ workspace, slug, from, to })),
    count,
    noop: count === 0,
  }
}

/** Returns the action that promotes the ready standbys of a workspace, a cell or a region. */
export const failover = (target: { workspace?: string; cell?: string; region?: string }): Action => {
  const { actions } = i18n.t
  return {
    title: target.workspace ? actions.failoverWorkspace : target.cell ? actions.failoverCell : actions.failoverRegion,
    scope: 'move',
    run: async (_, mutation) => failoverPreview(await call('Failover', { ...target, mutation })),
  }
}

/** Returns the action that promotes a standby that is not ready. It accepts only the loss that it has previewed. */
export const forceFailover = (w: Workspace): Action => {
  let previewed: string | undefined
  return {
    title: i18n.t.actions.forceFailover,
    scope: 'move',
    danger: true,
    confirmName: w.slug,
    async run(_, mutation) {
      const lossId = mutation.dryRun ? undefined : previewed
      const r = await call('Failover', { workspace: w.id, force: true, lossId, mutation })
      previewed = r.lossId
      return failoverPreview(r)
    },
  }
}

/** Returns the failover action that applies to a workspace, if any. */
export function failoverActions(w: Workspace): Action[] {
  if (w.standby?.status === 'ready') return [failover({ workspace: w.id })]
  return w.standby?.seeded ? [forceFailover(w)] : []
}
