import { expect, test } from 'vitest'
import type { Node } from '../api/types'
import { en } from '../strings/en'
import type { Report } from './report'
import { cellBadge, healthBadge, machineBadge } from './verdicts'

const report = (more: Partial<Report>): Report => ({ peers: [], cells: [], machines: [], backups: [], ...more })

test('a machine shows its verdict, unless the survey knows more', () => {
  const text = (n: Node, more: Partial<Report> = {}) => machineBadge(n, report(more), en).text
  expect(text({ health: 'up', verdict: 'degraded', cause: 'file_store' })).toBe('degraded: file store')
  expect(text({ health: 'down', verdict: 'degraded', cause: 'cpu' })).toBe('degraded: CPU')
  expect(text({ health: 'down', verdict: 'healthy' })).toBe('down')
  expect(text({ health: 'stopping', verdict: 'healthy' })).toBe('stopping')
  expect(text({ health: 'down', verdict: 'degraded' }, { missing: { reason: 'noLeader' } })).toBe('down')
  expect(text({ health: 'up', verdict: 'healthy' }, { missing: { reason: 'unreachable' } })).toBe('unknown')
})

test('a cell is degraded if one of its replicas is, and unknown without a report', () => {
  const health = {
    cells: [{ id: 'eu-1', health: 'healthy' }],
    verdicts: [
      { name: 'a', cell: 'eu-1', state: 'healthy' },
      { name: 'b', cell: 'eu-1', state: 'degraded', cause: 'disk' },
    ],
  }
  expect(cellBadge({ id: 'eu-1' }, report({ health }), en)).toEqual({ text: 'degraded: disk', tone: 'warn' })
  expect(cellBadge({ id: 'eu-1' }, report({ missing: { reason: 'noLeader' } }), en).text).toBe('unknown')
})

test('a state or cause of a later release is shown as it is', () => {
  expect(healthBadge('drained', 'memory', en)).toEqual({ text: 'drained: memory', tone: 'plain' })
})
