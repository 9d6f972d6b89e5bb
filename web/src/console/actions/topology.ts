import { call } from '../api/client'
import type { Cell, Region } from '../api/types'
import { parseLabels, parseList, formatLabels } from '../model/format'
import { i18n } from '../strings/i18n.svelte'
import { amount, digits, isSet, text, type Action, type Field, type Values } from './action'
import { decimal, idField, integer, limit } from './fields'
import { batchDefaults, batchFields, batchLimits } from './limits'

const etcdField = (): Field => ({
  key: 'etcd',
  label: i18n.t.fields.etcd,
  hint: i18n.t.fields.etcdHint,
  required: true,
  expected: i18n.t.expected.etcd,
  api: 'etcd_endpoints',
})

export const createRegion = (): Action => ({
  title: i18n.t.actions.createRegion,
  scope: 'place',
  fields: [idField('id', i18n.t.fields.id), etcdField()],
  async run(v, mutation) {
    const id = text(v, 'id')
    await call('CreateRegion', { region: { id, etcdEndpoints: parseList(text(v, 'etcd')) }, mutation })
    return { lines: [i18n.t.results.region(id)] }
  },
})

export const updateRegion = (r: Region): Action => ({
  title: i18n.t.actions.updateRegion,
  scope: 'place',
  fields: [etcdField()],
  values: { etcd: (r.etcdEndpoints ?? []).join(', ') },
  async run(v, mutation) {
    const etcdEndpoints = parseList(text(v, 'etcd'))
    await call('UpdateRegion', { id: r.id, etcdEndpoints, mutation: { ...mutation, expectedVersion: r.version } })
    return { lines: [i18n.t.results.changed(`${i18n.t.region.title} ${r.id}`)] }
  },
})

export const deleteRegion = (r: Region): Action => ({
  title: i18n.t.actions.deleteRegion,
  scope: 'place',
  danger: true,
  confirmName: r.id,
  async run(_, mutation) {
    await call('DeleteRegion', { id: r.id, mutation })
    return { lines: [i18n.t.results.gone(`${i18n.t.region.title} ${r.id}`)] }
  },
})

export const drainRegion = (id: string, others: string[]): Action =>
  drain({ region: id }, i18n.t.actions.drainRegion, others)
export const drainCell = (id: string, regions: string[]): Action => drain({ cell: id }, i18n.t.actions.drain, regions)

function drain(target: { cell?: string; region?: string }, title: string, regions: string[]): Action {
  const { t, f } = i18n
  return {
    title,
    scope: 'move',
    continues: true,
    fields: [
      {
        key: 'to',
        label: t.fields.toRegion,
        kind: 'select',
        options: [['', target.cell ? t.fields.homes : t.fields.most], ...regions.map((r): [string, string] => [r, r])],
        api: 'to_region',
      },
      ...batchFields(),
    ],
    values: { to: '', ...batchDefaults },
    async run(v, mutation, confirmed) {
      // The dry run lists the losses instead of refusing them.
      const allowProtectionLoss = mutation.dryRun || !!confirmed?.losses?.length
      const convoy = { ...target, toRegion: text(v, 'to'), allowProtectionLoss, ...batchLimits(v) }
      const r = await call('StartConvoy', { convoy, mutation })
      const count = r.convoy?.workspaces ?? 0
      return {
        lines: [count ? t.results.leave(f.count(count)) : t.results.leaveNone],
        moves: r.migrations,
        count,
        losses: r.protectionLosses,
      }
    },
    redirect: () => '/moves',
  }
}

const maxCapacity = 1e9

const capacityFields = (): Field[] => {
  const { fields: t, expected } = i18n.t
  return [
    { key: 'workspaces', label: t.maxWorkspaces, hint: t.zero, ...limit(integer(1, maxCapacity)), api: 'workspaces' },
    { key: 'connections', label: t.maxConnections, hint: t.zero, ...limit(integer(1, maxCapacity)) },
    { key: 'posts', label: t.maxPosts, hint: t.zero, ...limit(decimal(0, maxCapacity)) },
    {
      key: 'labels',
      label: t.labels,
      hint: t.labelsHint,
      accepts: (text) => Object.keys(parseLabels(text)).length === parseList(text).length,
      expected: expected.labels,
      api: 'labels',
    },
  ]
}

const capacity = (v: Values) => ({
  workspaces: digits(amount(v, 'workspaces')),
  connections: digits(amount(v, 'connections')),
  postsPerS: amount(v, 'posts'),
})

export const createCell = (regions: string[], region = regions[0] ?? ''): Action => {
  const { t } = i18n
  return {
    title: t.actions.createCell,
    scope: 'place',
    fields: [
      idField('id', t.fields.id),
      {
        key: 'region',
        label: t.fields.region,
        kind: 'select',
        options: regions.map((r) => [r, r]),
        api: 'region',
      },
      ...capacityFields(),
      { key: 'protected', label: t.fields.protected, kind: 'check' },
    ],
    values: { region },
    async run(v, mutation) {
      const [id, region] = [text(v, 'id'), text(v, 'region')]
      const cell = {
        id,
        region,
        capacity: capacity(v),
        labels: parseLabels(text(v, 'labels')),
        protected: isSet(v, 'protected'),
      }
      await call('CreateCell', { cell, mutation })
      return { lines: [t.results.cell(id, region)] }
    },
  }
}

export const updateCell = (c: Cell): Action => ({
  title: i18n.t.actions.updateCell,
  scope: 'place',
  fields: capacityFields(),
  values: {
    workspaces: Number(c.capacity?.workspaces ?? 0) || undefined,
    connections: Number(c.capacity?.connections ?? 0) || undefined,
    posts: c.capacity?.postsPerS,
    labels: formatLabels(c.labels),
  },
  async run(v, mutation) {
    const labels = { all: parseLabels(text(v, 'labels')) }
    await call('UpdateCell', {
      id: c.id,
      capacity: capacity(v),
      labels,
      mutation: { ...mutation, expectedVersion: c.version },
    })
    return { lines: [i18n.t.results.changed(`${i18n.t.cell.title} ${c.id}`)] }
  },
})

export const protectCell = (c: Cell): Action => ({
  title: c.protected ? i18n.t.actions.unprotect : i18n.t.actions.protect,
  scope: 'place',
  async run(_, mutation) {
    await call('UpdateCell', { id: c.id, protected: !c.protected, mutation })
    return { lines: [i18n.t.results.changed(`${i18n.t.cell.title} ${c.id}`)] }
  },
})

export const cordon = (c: Cell): Action => {
  const open = c.state === 'cordoned'
  const { t } = i18n
  return {
    title: open ? t.actions.uncordon : t.actions.cordon,
    scope: 'move',
    async run(_, mutation) {
      await call('SetCellState', { id: c.id, state: open ? 'active' : 'cordoned', mutation })
      return { lines: [open ? t.results.uncordoned(c.id ?? '') : t.results.cordoned(c.id ?? '')] }
    },
  }
}

export const deleteCell = (c: Cell): Action => ({
  title: i18n.t.actions.deleteCell,
  scope: 'place',
  danger: true,
  confirmName: c.id,
  async run(_, mutation) {
    await call('DeleteCell', { id: c.id, mutation })
    return { lines: [i18n.t.results.gone(`${i18n.t.cell.title} ${c.id}`)] }
  },
  redirect: () => '/',
})
