import { call } from '../api/client'
import type { MoveForecast, Workspace } from '../api/types'
import { readList } from '../model/format'
import { words } from '../strings/words.svelte'
import { isSet, moment, text, type Action, type Field } from './action'
import { pace, paceFields } from './pace'

const placing = (prefix: string): Field[] => {
  const { fields: t } = words.t
  return [
    { key: 'residency', label: t.residency, hint: t.residencyHint, api: `${prefix}residency` },
    { key: 'pin', label: t.pin, api: `${prefix}pin` },
    { key: 'group', label: t.group, api: `${prefix}anti_affinity` },
  ]
}

export const createWorkspace = (regions: string[]): Action => {
  const { t } = words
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
      ...placing('workspace.'),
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
          residency: readList(text(v, 'residency')),
          pin: text(v, 'pin'),
          antiAffinity: text(v, 'group'),
          protected: isSet(v, 'protected'),
        },
        mutation,
      })
      return { lines: [t.results.placed(slug, r.workspace?.cell ?? '')], verdicts: r.verdicts }
    },
    after: (v) => `/workspaces/${text(v, 'slug')}`,
  }
}

const named = (w: Workspace) => `${words.t.workspace.title} ${w.slug}`

export const updateWorkspace = (w: Workspace): Action => ({
  title: words.t.actions.updateWorkspace,
  scope: 'place',
  fields: [{ key: 'name', label: words.t.fields.name, api: 'name' }, ...placing('')],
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
      residency: { ids: readList(text(v, 'residency')) },
      pin: text(v, 'pin'),
      antiAffinity: text(v, 'group'),
      mutation: { ...mutation, expectedVersion: w.version },
    })
    return { lines: [words.t.results.changed(named(w))] }
  },
})

export const protectWorkspace = (w: Workspace): Action => ({
  title: w.protected ? words.t.actions.unprotect : words.t.actions.protect,
  scope: 'place',
  async run(_, mutation) {
    await call('UpdateWorkspace', { workspace: w.id, protected: !w.protected, mutation })
    return { lines: [words.t.results.changed(named(w))] }
  },
})

export const deleteWorkspace = (w: Workspace): Action => ({
  title: words.t.actions.deleteWorkspace,
  scope: 'place',
  danger: true,
  typed: w.slug,
  fields: [{ key: 'gone', label: words.t.fields.cellGone, kind: 'check' }],
  async run(v, mutation) {
    await call('DeleteWorkspace', { workspace: w.id, cellIsGone: isSet(v, 'gone'), mutation })
    return { lines: [words.t.results.deleted(w.slug ?? '')] }
  },
  after: () => '/workspaces',
})

function foretold(c: MoveForecast | undefined): string[] {
  if (!c) return []
  const { t, f } = words
  const lines = [t.results.forecast(f.count(c.changes), f.bytes(c.bytes))]
  if (Number(c.pauseUs ?? 0))
    lines.push(t.results.takes(f.time(Number(c.copyUs ?? 0) / 1000), f.time(Number(c.pauseUs) / 1000)))
  return lines
}

/** Returns the move action. Target options are encoded as `region/cell`, or `region/` for any cell in a region. */
export const moveWorkspace = (w: Workspace, places: { region: string; cell: string }[]): Action => {
  const { t } = words
  const regions = [...new Set(places.map((p) => p.region))]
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
          ...places
            .filter((p) => p.region === r && p.cell !== w.cell)
            .map((p): [string, string] => [`${r}/${p.cell}`, `${r}: ${p.cell}`]),
        ]),
        api: 'to_',
      },
      { key: 'at', label: t.fields.at, kind: 'time', api: 'not_before' },
      { key: 'ahead', label: t.fields.ahead, kind: 'number', api: 'ahead' },
      ...paceFields(),
    ],
    values: { to: `${w.homeRegion}/`, pauseMax: '5' },
    async run(v, mutation) {
      const [toRegion, toCell] = text(v, 'to').split('/')
      const hours = Number(text(v, 'ahead'))
      const r = await call('MoveWorkspace', {
        workspace: w.id,
        ...(toCell ? { toCell } : { toRegion }),
        ...pace(v),
        notBeforeUs: moment(v, 'at'),
        aheadUntilUs: hours ? String(Math.round((Date.now() + hours * 3_600_000) * 1000)) : undefined,
        forecast: mutation.dryRun,
        mutation,
      })
      const m = r.migration ?? {}
      return {
        lines: [t.results.moves(m.slug ?? '', m.from ?? '', m.to ?? ''), ...foretold(r.forecast)],
        verdicts: r.verdicts,
        here: w.cell,
      }
    },
    after: () => '/moves',
  }
}
