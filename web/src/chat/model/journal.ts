import { translatedError } from './problem'

const eventsMax = 10_000
const attemptsMax = 4

interface Recording<E> {
  scope?: string
  events: E[]
  complete: boolean
}

/**
 * Records the stream events that arrive while requests are in flight. A response may or may not reflect these events,
 * so the caller applies them again on top of it.
 */
export class Journal<E> {
  #open = new Set<Recording<E>>()

  record(e: E, scope?: string): void {
    for (const r of this.#matching(scope)) {
      if (r.events.length < eventsMax) r.events.push(e)
      else r.complete = false
    }
  }

  /** Makes the requests in flight run again, because the stream has skipped events. */
  invalidate(scope: string): void {
    for (const r of this.#matching(scope)) r.complete = false
  }

  #matching(scope?: string): Recording<E>[] {
    return [...this.#open].filter((r) => r.scope === undefined || r.scope === scope)
  }

  /** Runs an idempotent request, then calls `apply` before any further event. Without a scope, it records all events. */
  async run<A, R>(
    request: () => Promise<A>,
    apply: (response: A, events: readonly E[]) => R,
    scope?: string,
  ): Promise<R> {
    for (let n = 0; n < attemptsMax; n++) {
      const recording: Recording<E> = { scope, events: [], complete: true }
      this.#open.add(recording)
      try {
        const response = await request()
        if (recording.complete) return apply(response, recording.events)
      } finally {
        this.#open.delete(recording)
      }
    }
    throw translatedError('unavailable', 'the data kept changing while it was loading; try again')
  }
}
