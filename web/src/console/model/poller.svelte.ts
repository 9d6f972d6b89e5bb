import { call, client, ApiError, type Call } from '../api/client'

type Rpc = typeof call

/** The backoff stops growing after this many consecutive failures. */
const maxBackoffSteps = 5

/** Polls a value while the page is visible. It runs one request at a time and backs off after failures. */
export class Poller<T> {
  value = $state.raw<T>()
  /** The error from the last poll, if it failed. */
  error = $state.raw<ApiError>()
  /** When the value was last updated. */
  updatedAt = $state(0)
  /** True if the value came from a stale read because the control plane has no leader. */
  stale = $state(false)

  #load: (rpc: Rpc) => Promise<T>
  #intervalMs: number
  #subscribers = 0
  #timer: ReturnType<typeof setTimeout> | undefined
  #inFlight: Promise<void> | undefined
  #failures = 0

  constructor(load: (rpc: Rpc) => Promise<T>, intervalMs: number) {
    this.#load = load
    this.#intervalMs = intervalMs
  }

  /** Starts polling and returns a function that unsubscribes. Call it from an effect. */
  watch = () => {
    this.#subscribers++
    if (this.#subscribers === 1) {
      document.addEventListener('visibilitychange', this.#onVisibilityChange)
      void this.refresh()
    }
    return () => {
      this.#subscribers--
      if (this.#subscribers > 0) return
      clearTimeout(this.#timer)
      document.removeEventListener('visibilitychange', this.#onVisibilityChange)
    }
  }

  #onVisibilityChange = () => {
    if (!document.hidden) void this.refresh()
  }

  /**
   * Polls immediately, for example after a change. It first waits for any in-flight request, which may predate the
   * change.
   */
  refresh = async () => {
    await this.#inFlight
    this.#inFlight ??= this.#poll().finally(() => (this.#inFlight = undefined))
    await this.#inFlight
  }

  async #poll() {
    clearTimeout(this.#timer)
    try {
      let stale = false
      const rpc = (async <C extends Call>(name: C, request: Parameters<typeof call<C>>[1]) => {
        if (!stale) {
          try {
            return await client.call(name, request)
          } catch (e) {
            if (!(e instanceof ApiError) || e.kind !== 'unavailable') throw e
            stale = true // no leader: fall back to stale reads
          }
        }
        return client.call(name, request, { stale: true })
      }) as Rpc
      this.value = await this.#load(rpc)
      this.stale = stale
      this.updatedAt = Date.now()
      this.error = undefined
      this.#failures = 0
    } catch (e) {
      this.error = e instanceof ApiError ? e : new ApiError(String(e), 'unreachable')
      this.#failures = Math.min(this.#failures + 1, maxBackoffSteps)
    }
    if (this.#subscribers > 0 && !document.hidden) {
      this.#timer = setTimeout(() => void this.refresh(), this.#intervalMs * (1 + this.#failures))
    }
  }
}
