import { msPer } from '../../ui/values'
import { call } from '../api/client'
import type { Workspace } from '../api/types'
import { parseList } from '../model/format'
import { i18n } from '../strings/i18n.svelte'
import { amount, isSet, micros, text, type Action, type Field } from './action'
import { decimal, duration, futureTime, idField, integer, limit, shortTextField } from './fields'
import { moveLimits, pauseField, throttleField } from './limits'
import { startMove } from './moves'

const placementFields = (): Field[] => {
  const { fields: t } = i18n.t
  return [
    { key: 'residency', label: t.residency, hint: t.residencyHint, api: 'residency' },
    { key: 'pin', label: t.pin, api: 'pin' },
    shortTextField('group', t.group, 'anti_affinity'),
  ]
}

export const createWorkspace = (regions: string[]): Action => {
  const { t } = i18n
  return {
    title: t.actions.createWorkspace,
    scope: 'place',
    fields: [
      idField('slug', t.fields.slug),
      shortTextField('name', t.fields.name),
      {
        key: 'home',
        label: t.fields.home,
        kind: 'select',
        options: regions.map((r) => [r, r]),
        api: 'home_region',
      },
      ...placementFields(),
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
  fields: [{ ...shortTextField('name', i18n.t.fields.name), required: true }, ...placementFields()],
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
  const rate = { hint: t.fields.zero, ...limit(decimal(0.1, 1e6)) }
  return {
    title: t.actions.limitWorkspace,
    scope: 'place',
    fields: [
      {
        key: 'weight',
        label: t.workspace.weight,
        hint: t.fields.weightHint,
        ...integer(1, 100),
        required: true,
        api: 'weight',
      },
      { key: 'posts', label: t.fields.maxPosts, ...rate, api: 'max_posts_per_s' },
      { key: 'requests', label: t.fields.maxRequests, ...rate, api: 'max_requests_per_s' },
    ],
    values: { weight: w.weight ?? 1, posts: w.maxPostsPerS, requests: w.maxRequestsPerS },
    async run(v, mutation) {
      await call('UpdateWorkspace', {
        workspace: w.id,
        weight: amount(v, 'weight'),
        maxPostsPerS: amount(v, 'posts') ?? 0,
        maxRequestsPerS: amount(v, 'requests') ?? 0,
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

/** The control plane's limit for the start and the deadline of a move. */
const maxScheduleDays = 31

/** Returns the move action. Target options are encoded as `region/cell`, or `region/` for any cell in a region. */
export const moveWorkspace = (w: Workspace, cells: { region: string; cell: string }[]): Action => {
  const { t } = i18n
  const regions = [...new Set(cells.map((p) => p.region))]
  return {
    title: t.actions.moveWorkspace,
    scope: 'move',
    continues: true,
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
      },
      { key: 'at', label: t.fields.at, hint: t.fields.atHint, ...futureTime(maxScheduleDays), api: 'not_before_us' },
      {
        key: 'ahead',
        label: t.fields.ahead,
        hint: t.fields.aheadHint,
        ...duration('h', msPer.min, maxScheduleDays * msPer.d),
        expected: t.expected.precopy(maxScheduleDays),
        api: 'ahead_until_us',
      },
      pauseField(),
      throttleField(),
    ],
    values: { to: `${w.homeRegion}/`, pauseMax: 5 * msPer.s },
    run(v, mutation, confirmed) {
      const [toRegion, toCell] = text(v, 'to').split('/')
      const [start, wait] = [amount(v, 'at'), amount(v, 'ahead')]
      const request = {
        workspace: w.id,
        ...(toCell ? { toCell } : { toRegion }),
        ...moveLimits(v),
        notBeforeUs: micros(start),
        aheadUntilUs: micros(wait && Math.max(start ?? 0, Date.now()) + wait),
      }
      return startMove(request, mutation, confirmed)
    },
    redirect: () => '/moves',
  }
}
