import { expect, test } from 'vitest'
import type { Migration } from '../api/types'
import { batchRemainingMs, hasEnded, remainingMs, phaseOf, progressOf } from './moves'

const now = 1_800_000_000_000
const us = (ms: number) => String(ms * 1000)

test('the phase explains why copying is not progressing', () => {
  const copying: Migration = { phase: 'copying', passes: 1 }
  expect(phaseOf(copying, now)).toBe('copying')
  expect(phaseOf({ ...copying, paused: true }, now)).toBe('paused')
  expect(phaseOf({ ...copying, notBeforeUs: us(now + 1) }, now)).toBe('later')
  expect(phaseOf({ ...copying, aheadUntilUs: us(now) }, now)).toBe('ready')
  expect(phaseOf({ ...copying, aheadUntilUs: us(now), passes: 0 }, now)).toBe('copying')
  expect(phaseOf({ phase: 'moved', paused: true }, now)).toBe('moved')
})

test('progress and remaining time are estimated', () => {
  const m: Migration = { phase: 'copying', changes: '300', behind: '100', passes: 1, begunUs: us(now - 30_000) }
  expect(progressOf(m)).toBe(0.75)
  expect(remainingMs(m, now)).toBe(10_000)
  expect(remainingMs({ ...m, paused: true }, now)).toBeUndefined()
  expect(remainingMs({ ...m, changes: '0' }, now)).toBeUndefined()
  expect(progressOf({ phase: 'copying' })).toBeUndefined()
  expect(progressOf({ phase: 'copying', passes: 1 })).toBe(1)
  expect(progressOf({ phase: 'moved' })).toBe(1)
})

test('only terminal phases count as ended', () => {
  expect(
    ['copying', 'switching', 'committed', 'aborted', 'moved', 'stayed', 'finished'].filter((phase) =>
      hasEnded({ phase }),
    ),
  ).toEqual(['moved', 'stayed', 'finished'])
})

test('the remaining time of a migration batch is extrapolated from its progress', () => {
  expect(batchRemainingMs({ workspaces: 10, moved: 5, begunUs: us(now - 5000) }, now)).toBe(5000)
  expect(batchRemainingMs({ workspaces: 10, begunUs: us(now - 5000) }, now)).toBeUndefined()
  expect(batchRemainingMs({ workspaces: 10, moved: 5, begunUs: us(now), endedUs: us(now) }, now)).toBeUndefined()
})

test('progress includes directory rows and read state', () => {
  const copied: Migration = { phase: 'copying', changes: '10', rows: '20', readState: '70' }
  expect(progressOf({ ...copied, rowsBehind: '100', readStateBehind: '200' })).toBe(0.25)
})
