import type { Convoy, Migration } from '../api/types'

/** A move's display phase: its API phase, or the reason why it is waiting in the copy phase. */
export type Phase =
  'copying' | 'paused' | 'later' | 'ready' | 'switching' | 'committed' | 'aborted' | 'moved' | 'stayed' | 'finished'

export function phaseOf(m: Migration, now = Date.now()): Phase {
  if (m.phase !== 'copying') return m.phase as Phase
  if (m.paused) return 'paused'
  if (Number(m.notBeforeUs ?? 0) / 1000 > now) return 'later'
  if (Number(m.aheadUntilUs ?? 0) && m.passes) return 'ready'
  return 'copying'
}

/** Reports whether a move is neither committed nor aborted, so that it can still be paused or canceled. */
export const isUndecided = (m: Migration) => m.phase === 'copying' || m.phase === 'switching'

/** Reports whether both the source and the target cell have applied a move's outcome. */
export const hasEnded = (m: Migration) => ['moved', 'stayed', 'finished'].includes(m.phase ?? '')

/** Counts the changes, directory rows and read state that a move has copied and has yet to copy. */
const itemsOf = (m: Migration) => ({
  done: Number(m.changes ?? 0) + Number(m.rows ?? 0) + Number(m.readState ?? 0),
  behind: Number(m.behind ?? 0) + Number(m.rowsBehind ?? 0) + Number(m.readStateBehind ?? 0),
})

/** Returns the fraction copied, from 0 to 1, or undefined if it is not known yet. */
export function progressOf(m: Migration): number | undefined {
  if (!isUndecided(m)) return 1
  const { done, behind } = itemsOf(m)
  if (done + behind === 0) return m.passes ? 1 : undefined
  return done / (done + behind)
}

/** Estimates the remaining copy time in ms from the rate so far. Returns undefined if there is no estimate. */
export function remainingMs(m: Migration, now = Date.now()): number | undefined {
  if (phaseOf(m, now) !== 'copying') return undefined
  const { done, behind } = itemsOf(m)
  const took = now - Math.max(Number(m.begunUs ?? 0), Number(m.notBeforeUs ?? 0)) / 1000
  if (done === 0 || behind === 0 || took <= 0) return undefined
  return (behind * took) / done
}

/** Returns the error that a move reports. What a cutover waits for, such as an operator, is not an error. */
export const errorOf = (m: Migration) => (m.waiting ? undefined : m.trouble)

/** Estimates a migration batch's remaining time in ms from the workspaces moved so far. */
export function batchRemainingMs(c: Convoy, now = Date.now()): number | undefined {
  const moved = c.moved ?? 0
  if (Number(c.endedUs ?? 0) || moved === 0) return undefined
  return (((c.workspaces ?? 0) - moved) * (now - Number(c.begunUs ?? 0) / 1000)) / moved
}
