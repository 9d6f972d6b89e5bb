import { expect, test } from 'vitest'
import { alertsOf, nodeName, type Fleet } from './fleet.svelte'

const alerts = (more: Partial<Fleet>) => alertsOf({ regionStatuses: [], moves: [], cells: [], ...more } as Fleet)

test('a move that waits reports no error', () => {
  const ready = { phase: 'copying', trouble: 'ready for cutover', waiting: true }
  expect(alerts({ moves: [ready] })).toEqual([])
  expect(alerts({ moves: [ready, { phase: 'copying', trouble: 'disk full' }] })).toMatchObject([{ count: 1 }])
})

test('a cordoned cell with workspaces needs no attention', () => {
  expect(alerts({ cells: [{ id: 'eu-1', state: 'cordoned', workspaces: '3' }] })).toEqual([])
})

test('a control node is named after its machine', () => {
  const peers = [{ id: 'control-1', machine: 'main-1' }, { id: 'control-2' }]
  expect([nodeName(peers, 'control-1'), nodeName(peers, 'control-2')]).toEqual(['main-1', 'control-2'])
})
