import { call, client, Refused, type Call } from '../api/client'

type Ask = typeof call

/** The backoff stops growing after this many consecutive failures. */
const slowest = 5

/** Polls a value while the page is visible. It runs one request at a time and backs off after failures. */
export class Live<T> {
  value = $state.raw<T>()
  /** The error from the last poll, if it failed. */
  trouble = $state.raw<Refused>()
  /** When the value was last updated. */
  at = $state(0)
  /** True if the value came from a stale read because the control plane has no leader. */
  old = $state(false)

  #load: (ask: Ask) => Promise<T>
  #everyMs: number
  #users = 0
  #timer: ReturnType<typeof setTimeout> | undefined
  #asking: Promise<void> | undefined
  #failed = 0

  constructor(load: (ask: Ask) => Promise<T>, everyMs: number) {
    this.#load = load
    this.#everyMs = everyMs
  }

  /** Starts polling and returns a function that unsubscribes. Call it from an effect. */
  follow = () => {
    this.#users++
    if (this.#users === 1) {
      document.addEventListener('visibilitychange', this.#seen)
      void this.refresh()
    }
    return () => {
      this.#users--
      if (this.#users > 0) return
      clearTimeout(this.#timer)
      document.removeEventListener('visibilitychange', this.#seen)
    }
  }

  #seen = () => {
    if (!document.hidden) void this.refresh()
  }

  /**
   * Polls immediately, for example after a change. It first waits for any in-flight request, which may predate the
   * change.
   */
  refresh = async () => {
    await this.#asking
    this.#asking ??= this.#once().finally(() => (this.#asking = undefined))
    await this.#asking
  }

  async #once() {
    clearTimeout(this.#timer)
    try {
      let old = false
      const ask = (async <C extends Call>(name: C, request: Parameters<typeof call<C>>[1]) => {
        if (!old) {
          try {
            return await client.call(name, request)
          } catch (e) {
            if (!(e instanceof Refused) || e.kind !== 'unavailable') throw e
            old = true // no leader: fall back to stale reads
          }
        }
        return client.call(name, request, { stale: true })
      }) as Ask
      this.value = await this.#load(ask)
      this.old = old
      this.at = Date.now()
      this.trouble = undefined
      this.#failed = 0
    } catch (e) {
      this.trouble = e instanceof Refused ? e : new Refused(String(e), 'unreachable')
      this.#failed = Math.min(this.#failed + 1, slowest)
    }
    if (this.#users > 0 && !document.hidden) {
      this.#timer = setTimeout(() => void this.refresh(), this.#everyMs * (1 + this.#failed))
    }
  }
}
