/** A pool of the browser's connections, named after the `credentials` of the requests that use it. */
export type Pool = 'same-origin' | 'omit'

/** How long a working pool may take to respond before the other is tried, and how much later than that one. */
const graceMs = 400
/** The least time between two checks, after one that found the current pool working and after any other. */
const healthyIntervalMs = 3_000
const intervalMs = 1_000
const probeTimeoutMs = 8_000
/** The time between attempts to return to the usual pool, and their number. */
const recoveryIntervalMs = 5_000
const maxRecoveryAttempts = 30

/**
 * Chooses the connections for requests to the page's own origin. When the machine behind an HTTP/2 connection dies, a
 * browser keeps sending requests on it for many seconds, and a page cannot close it. Requests without cookies have
 * connections of their own, so they reach another machine at once.
 */
export class Pools {
  current: Pool = 'same-origin'
  #nextCheckAt = 0

  constructor(readonly transport: { fetch: typeof fetch; origin: string }) {}

  /** Changes to the other pool if only that one responds. A slow network or a slow cell changes nothing. */
  async check(): Promise<void> {
    if (Date.now() < this.#nextCheckAt) return
    this.#nextCheckAt = Date.now() + intervalMs
    const used = this.current
    const other = used === 'omit' ? 'same-origin' : 'omit'
    const probe = this.#responds(used)
    const respondsSoon = () => Promise.race([probe, delay(graceMs)])
    if (await respondsSoon()) return void (this.#nextCheckAt = Date.now() + healthyIntervalMs)
    if (!(await this.#responds(other)) || (await respondsSoon()) || this.current !== used) return
    this.current = other
    if (other === 'omit') await this.#recover()
  }

  /** Probes the usual pool until the browser has replaced its dead connection. Images and uploads need that pool. */
  async #recover(): Promise<void> {
    for (let attempt = 0; attempt < maxRecoveryAttempts && this.current === 'omit'; attempt++) {
      await delay(recoveryIntervalMs)
      if (await this.#responds('same-origin')) break
    }
    this.current = 'same-origin'
  }

  async #responds(credentials: Pool): Promise<boolean> {
    const limit = new AbortController()
    const timer = setTimeout(() => limit.abort(), probeTimeoutMs)
    const { fetch, origin } = this.transport
    // Any response proves that the connection works.
    const response = fetch(`${origin}/healthz`, { credentials, cache: 'no-store', signal: limit.signal })
    return response.then(Boolean, () => false).finally(() => clearTimeout(timer))
  }
}

function delay(ms: number): Promise<false> {
  return new Promise((resolve) => setTimeout(resolve, ms, false))
}
