import { call } from '../api/client'
import type { Cell, Region } from '../api/types'
import { parseLabels, parseList, formatLabels } from '../model/format'
import { i18n } from '../strings/i18n.svelte'
import { digits, isSet, text, type Action, type Field, type Values } from './action'
import { moveLimits, limitFields } from './limits'

const etcdField = (): Field => ({
  key: 'etcd',
  label: i18n.t.fields.etcd,
  hint: i18n.t.fields.etcdHint,
  required: true,
  api: 'region.etcd_endpoints',
})

export const createRegion = (): Action => ({
  title: i18n.t.actions.createRegion,
  scope: 'place',
  fields: [
    { key: 'id', label: i18n.t.fields.id, hint: i18n.t.fields.idHint, required: true, api: 'region.id' },
    etcdField(),
  ],
  async run(v, mutation) {
    const id = text(v, 'id')
    await call('CreateRegion', { region: { id, etcdEndpoints: parseList(text(v, 'etcd')) }, mutation })
    return { lines: [i18n.t.results.region(id)] }
  },
})

export const updateRegion = (r: Region): Action => ({
  title: i18n.t.actions.updateRegion,
  scope: 'place',
  fields: [{ ...etcdField(), api: 'etcd_endpoints' }],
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
    fields: [
      {
        key: 'to',
        label: t.fields.toRegion,
        kind: 'select',
        options: [['', target.cell ? t.fields.homes : t.fields.most], ...regions.map((r): [string, string] => [r, r])],
        api: 'to_region',
      },
      { key: 'atOnce', label: t.fields.concurrency, kind: 'number', api: 'at_once' },
      ...limitFields(),
    ],
    values: { to: '', atOnce: '2', pauseMax: '2' },
    async run(v, mutation) {
      const convoy = { ...target, toRegion: text(v, 'to'), atOnce: Number(text(v, 'atOnce')), ...moveLimits(v) }
      const r = await call('StartConvoy', { convoy, mutation })
      const count = r.convoy?.workspaces ?? 0
      return { lines: [count ? t.results.leave(f.count(count)) : t.results.leaveNone], moves: r.migrations, count }
    },
    redirect: () => '/moves',
  }
}

const capacityFields = (prefix: string): Field[] => {
  const { fields: t } = i18n.t
  return [
    { key: 'workspaces', label: t.maxWorkspaces, hint: t.zero, kind: 'number', api: `${prefix}.workspaces` },
    { key: 'connections', label: t.maxConnections, hint: t.zero, kind: 'number', api: `${prefix}.connections` },
    { key: 'posts', label: t.maxPosts, hint: t.zero, kind: 'number', api: `${prefix}.posts_per_s` },
    { key: 'labels', label: t.labels, hint: t.labelsHint, api: prefix.replace('capacity', 'labels') },
  ]
}

const capacity = (v: Values) => ({
  workspaces: digits(v, 'workspaces'),
  connections: digits(v, 'connections'),
  postsPerS: Number(text(v, 'posts')) || undefined,
})

export const createCell = (regions: string[], region = regions[0] ?? ''): Action => {
  const { t } = i18n
  return {
    title: t.actions.createCell,
    scope: 'place',
    fields: [
      { key: 'id', label: t.fields.id, hint: t.fields.idHint, required: true, api: 'cell.id' },
      {
        key: 'region',
        label: t.fields.region,
        kind: 'select',
        options: regions.map((r) => [r, r]),
        api: 'cell.region',
      },
      ...capacityFields('cell.capacity'),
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
  fields: capacityFields('capacity'),
  values: {
    workspaces: c.capacity?.workspaces ?? '',
    connections: c.capacity?.connections ?? '',
    posts: String(c.capacity?.postsPerS ?? ''),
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
