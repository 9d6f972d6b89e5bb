import { expect, test } from 'vitest'
import { en } from '../strings/en'
import { problemsOf } from './findings'
import { formats } from './format'
import type { Report } from './report'

const problems = (more: Partial<Report>) =>
  problemsOf({ peers: [], cells: [], machines: [], backups: [], ...more }, en, formats('en')).map((p) => p.text)

test('a missing health report is a problem, unless no control node responds', () => {
  const peers = [{ id: 'control-1', health: 'silent' }]
  expect(problems({ missing: { reason: 'noLeader' } })).toEqual([en.findings.noLeader])
  expect(problems({ missing: { reason: 'failed', error: 'timeout' } })).toEqual([en.findings.notChecked('timeout')])
  expect(problems({ missing: { reason: 'unreachable' }, peers })).toEqual([])
})

test('unhealthy control nodes are a problem, and so is a non-voter that belongs to no machine', () => {
  const peers = [
    { id: 'control-1', health: 'well', voter: true },
    { id: 'control-2', health: 'silent', voter: true, machine: 'main-2' },
    { id: 'control-3', health: 'well', machine: 'main-3' },
    { id: 'control-4', health: 'well' },
  ]
  expect(problems({ peers })).toEqual([en.findings.controlNodes('main-2 (unreachable), control-4 (non-voter)')])
})

test('backups that are off are a problem only if the cell has workspaces and another cell has backups', () => {
  const off = [
    { cell: 'eu-1', state: 'off', workspaces: '3' },
    { cell: 'eu-2', state: 'off' },
  ]
  const on = [
    { cell: 'eu-3', state: 'late', lagUs: '600000000', destination: 's3://backups' },
    { cell: 'eu-4', state: 'failing', error: 'access denied', destination: 's3://backups' },
  ]
  expect(problems({ backups: off })).toEqual([])
  expect(problems({ backups: [...off, ...on] })).toEqual([
    en.findings.backupOff('eu-1', 'eu-3'),
    en.findings.backupLate('eu-3', '10 min'),
    en.findings.backupFailing('eu-4', 'access denied'),
  ])
})
