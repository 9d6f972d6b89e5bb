import { ApiError, call } from '../api/client'
import type { MoveForecast, Workspace } from '../api/types'
import { parseList } from '../model/format'
import { i18n } from '../strings/i18n.svelte'
import { isSet, timestampUs, text, type Action, type Field } from './action'
import { moveLimits, limitFields } from './limits'
import { regionWarning } from './moves'

const placementFields = (prefix: string): Field[] => {
  const { fields: t } = i18n.t
  return [
    { key: 'residency', label: t.residency, hint: t.residencyHint, api: `${prefix}residency` },
    { key: 'pin', label: t.pin, api: `${prefix}pin` },
    { key: 'group', label: t.group, api: `${prefix}anti_affinity` },
  ]
}

export const createWorkspace = (regions: string[]): Action => {
  const { t } = i18n
  return {
    title: t.actions.createWorkspace,
    scope: 'place',
    fields: [
      { key: 'slug', label: t.fields.slug, hint: t.fields.idHint, required: true, api: 'workspace.slug' },
      { key: 'name', label: t.fields.name, api: 'workspace.name' },
      {
        key: 'home',
        label: t.fields.home,
        kind: 'select',
        options: regions.map((r) => [r, r]),
        api: 'workspace.home_region',
      },
      ...placementFields('workspace.'),
      { key: 'protected', label: t.fields.protected, kind: 'check' },
    ],
    values: { home: regions[0] ?? '' },
    async run(v, mutation) {
      const slug = text(v, 'slug')
      const r = await call('CreateWorkspace', {
        workspace: {
          slug,
          name: text(v, 'name'),
          homeRegion: text(v, 'home'),
          residency: parseList(text(v, 'residency')),
          pin: text(v, 'pin'),
          antiAffinity: text(v, 'group'),
          protected: isSet(v, 'protected'),
        },
        mutation,
      })
      return { lines: [t.results.placed(slug, r.workspace?.cell ?? '')], verdicts: r.verdicts }
    },
    redirect: (v) => `/workspaces/${text(v, 'slug')}`,
  }
}

const workspaceLabel = (w: Workspace) => `${i18n.t.workspace.title} ${w.slug}`

export const updateWorkspace = (w: Workspace): Action => ({
  title: i18n.t.actions.updateWorkspace,
  scope: 'place',
  fields: [{ key: 'name', label: i18n.t.fields.name, api: 'name' }, ...placementFields('')],
  values: {
    name: w.name ?? '',
    residency: (w.residency ?? []).join(', '),
    pin: w.pin ?? '',
    group: w.antiAffinity ?? '',
  },
  async run(v, mutation) {
    await call('UpdateWorkspace', {
      workspace: w.id,
      name: text(v, 'name'),
      residency: { ids: parseList(text(v, 'residency')) },
      pin: text(v, 'pin'),
      antiAffinity: text(v, 'group'),
      mutation: { ...mutation, expectedVersion: w.version },
    })
    return { lines: [i18n.t.results.changed(workspaceLabel(w))] }
  },
})

export const limitWorkspace = (w: Workspace): Action => {
  const { t } = i18n
  return {
    title: t.actions.limitWorkspace,
    scope: 'place',
    fields: [
      { key: 'weight', label: t.workspace.weight, hint: t.fields.weightHint, kind: 'number', api: 'weight' },
      { key: 'posts', label: t.fields.maxPosts, hint: t.fields.zero, kind: 'number', api: 'max_posts_per_s' },
      { key: 'requests', label: t.fields.maxRequests, hint: t.fields.zero, kind: 'number', api: 'max_requests_per_s' },
    ],
    values: {
      weight: String(w.weight ?? 1),
      posts: String(w.maxPostsPerS ?? ''),
      requests: String(w.maxRequestsPerS ?? ''),
    },
    async run(v, mutation) {
      const weight = text(v, 'weight') || '1'
      if (!/^\d{1,3}$/.test(weight)) throw new ApiError(t.fields.weightHint, 'invalid', 'weight')
      // JSON would turn NaN into null, which leaves the limit unchanged. A comma may be a thousands separator.
      const perSecond = (key: string, api: string) => {
        const n = Number(text(v, key))
        if (!Number.isFinite(n)) throw new ApiError(t.fields.notANumber, 'invalid', api)
        return n
      }
      await call('UpdateWorkspace', {
        workspace: w.id,
        weight: Number(weight),
        maxPostsPerS: perSecond('posts', 'max_posts_per_s'),
        maxRequestsPerS: perSecond('requests', 'max_requests_per_s'),
        mutation: { ...mutation, expectedVersion: w.version },
      })
      return { lines: [t.results.changed(workspaceLabel(w)), t.results.limitsPerProcess] }
    },
  }
}

export const protectWorkspace = (w: Workspace): Action => ({
  title: w.protected ? i18n.t.actions.unprotect : i18n.t.actions.protect,
  scope: 'place',
  async run(_, mutation) {
    await call('UpdateWorkspace', { workspace: w.id, protected: !w.protected, mutation })
    return { lines: [i18n.t.results.changed(workspaceLabel(w))] }
  },
})

export const deleteWorkspace = (w: Workspace): Action => ({
  title: i18n.t.actions.deleteWorkspace,
  scope: 'place',
  danger: true,
  confirmName: w.slug,
  fields: [{ key: 'gone', label: i18n.t.fields.cellGone, kind: 'check' }],
  async run(v, mutation) {
    await call('DeleteWorkspace', { workspace: w.id, cellIsGone: isSet(v, 'gone'), mutation })
    return { lines: [i18n.t.results.deleted(w.slug ?? '')] }
  },
  redirect: () => '/workspaces',
})

function forecastLines(c: MoveForecast | undefined): string[] {
  if (!c) return []
  const { t, f } = i18n
  const lines = [t.results.forecast(f.count(c.changes), f.bytes(c.bytes))]
  if (Number(c.pauseUs ?? 0))
    lines.push(t.results.takes(f.time(Number(c.copyUs ?? 0) / 1000), f.time(Number(c.pauseUs) / 1000)))
  return lines
}

/** Returns the move action. Target options are encoded as `region/cell`, or `region/` for any cell in a region. */
export const moveWorkspace = (w: Workspace, cells: { region: string; cell: string }[]): Action => {
  const { t } = i18n
  const regions = [...new Set(cells.map((p) => p.region))]
  return {
    title: t.actions.moveWorkspace,
    scope: 'move',
    fields: [
      {
        key: 'to',
        label: t.move.to,
        kind: 'select',
        options: regions.flatMap((r): [string, string][] => [
          [`${r}/`, `${r}: ${t.fields.best}`],
          ...cells
            .filter((p) => p.region === r && p.cell !== w.cell)
            .map((p): [string, string] => [`${r}/${p.cell}`, `${r}: ${p.cell}`]),
        ]),
        api: 'to_',
      },
      { key: 'at', label: t.fields.at, kind: 'time', api: 'not_before' },
      { key: 'ahead', label: t.fields.ahead, kind: 'number', api: 'ahead' },
      ...limitFields(),
    ],
    values: { to: `${w.homeRegion}/`, pauseMax: '5' },
    async run(v, mutation) {
      const [toRegion, toCell] = text(v, 'to').split('/')
      const hours = Number(text(v, 'ahead'))
      const r = await call('MoveWorkspace', {
        workspace: w.id,
        ...(toCell ? { toCell } : { toRegion }),
        ...moveLimits(v),
        notBeforeUs: timestampUs(v, 'at'),
        aheadUntilUs: hours ? String(Math.round((Date.now() + hours * 3_600_000) * 1000)) : undefined,
        forecast: mutation.dryRun,
        mutation,
      })
      const m = r.migration ?? {}
      return {
        lines: [t.results.moves(m.slug ?? '', m.from ?? '', m.to ?? ''), ...forecastLines(r.forecast)],
        warning: regionWarning(m),
        verdicts: r.verdicts,
        currentCell: w.cell,
      }
    },
    redirect: () => '/moves',
  }
}
