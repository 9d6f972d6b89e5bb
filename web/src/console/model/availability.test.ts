import { expect, test } from 'vitest'
import type { Workspace } from '../api/types'
import { downCellsOf, impairmentsOf } from './availability'
import type { Report } from './report'

const acme: Workspace = { id: 'W1', slug: 'acme', cell: 'main-1', state: 'active' }
const report = (more: Partial<Report>): Report => ({ peers: [], cells: [], machines: [], backups: [], ...more })
const kinds = (w: Workspace, more: Partial<Report>) => impairmentsOf(w, report(more)).map((i) => i.kind)

test('the health report marks unserved, locked and waiting workspaces, and no others', () => {
  const health = {
    unserved: [{ id: 'W1', reason: 'its cell is lost' }],
    unservedCount: 1,
    locked: ['W2'],
    waiting: ['W1', 'W3'].map((id) => ({ id, waitUs: '900000' })),
  }
  const of = (id: string) => impairmentsOf({ ...acme, id }, report({ health }))
  expect(of('W1')).toEqual([{ kind: 'unserved', reason: 'its cell is lost' }])
  expect(of('W2')).toEqual([{ kind: 'locked' }])
  expect(of('W3')).toEqual([{ kind: 'waiting', waitMs: 900 }])
  expect(of('W4')).toEqual([])
})

test('a workspace that the report has no room for is unserved if its cell serves nothing', () => {
  const health = (unserved: number) => ({
    unserved: [{ id: 'W0' }],
    unservedCount: unserved,
    cells: [{ id: 'main-1', workspaces: 1500, unserved }],
  })
  expect(kinds(acme, { health: health(1500) })).toEqual(['unserved'])
  expect(kinds(acme, { health: health(1200) })).toEqual([])
})

test('without a leader, a workspace is marked if all machines of its cell are down', () => {
  const leaderless: Partial<Report> = {
    missing: { reason: 'noLeader' },
    cells: [
      { id: 'main-1', workspaces: '32' },
      { id: 'main-2', workspaces: '0' },
      { id: 'shared', workspaces: '5' },
    ],
    machines: [
      { name: 'main-1', health: 'down' },
      { name: 'main-2', health: 'down' },
      { name: 'main-3', cell: 'shared', health: 'down' },
      { name: 'main-4', cell: 'shared', health: 'up' },
    ],
  }
  expect(kinds(acme, leaderless)).toEqual(['cellDown'])
  expect(kinds({ ...acme, cell: 'shared', locked: true }, leaderless)).toEqual(['locked'])
  expect(downCellsOf(report(leaderless)).map((c) => c.id)).toEqual(['main-1'])
})
