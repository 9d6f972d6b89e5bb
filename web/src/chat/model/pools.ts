/** A pool of the browser's connections, named after the `credentials` of the requests that use it. */
export type Pool = 'same-origin' | 'omit'

/** The page's own origin, and the function that sends requests. */
export interface Origin {
  fetch: typeof fetch
  origin: string
}

/** How long a working connection may take to respond before another is tried, and how much later than that one. */
const graceMs = 400
/** The least time between two checks, after one that found the current connection working and after any other. */
const healthyIntervalMs = 3_000
const intervalMs = 1_000
const probeTimeoutMs = 8_000
/** The time between attempts to return to the usual pool, and their number. */
const recoveryIntervalMs = 5_000
const maxRecoveryAttempts = 30

/** Tells a dead connection from a slow network or a slow cell. */
export class SilenceCheck {
  #nextAt = 0

  /** Returns the result of probing an alternative if only that responds. It does nothing soon after another check. */
  async run<T>(probeUsed: () => Promise<boolean>, probeOther: () => Promise<T>): Promise<T | undefined> {
    if (Date.now() < this.#nextAt) return undefined
    this.#nextAt = Date.now() + intervalMs
    const probe = probeUsed()
    const respondsSoon = () => Promise.race([probe, delay(graceMs)])
    if (await respondsSoon()) return void (this.#nextAt = Date.now() + healthyIntervalMs)
    const other = await probeOther().catch(() => undefined)
    return !other || (await respondsSoon()) ? undefined : other
  }
}

/**
 * Chooses the connections for requests to the page's own origin. When the machine behind an HTTP/2 connection dies, a
 * browser keeps sending requests on it for many seconds, and a page cannot close it. Requests without cookies have
 * connections of their own, so they reach another machine at once.
 */
export class Pools {
  current: Pool = 'same-origin'
  readonly #check = new SilenceCheck()

  constructor(readonly transport: Origin) {}

  /** Changes to the other pool if only that one responds. */
  async check(): Promise<void> {
    const used = this.current
    const other = used === 'omit' ? 'same-origin' : 'omit'
    const onlyOther = await this.#check.run(
      () => this.#responds(used),
      () => this.#responds(other),
    )
    if (!onlyOther || this.current !== used) return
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

  #responds(credentials: Pool): Promise<boolean> {
    return responds(this.transport, this.transport.origin, credentials)
  }
}

/** Sends a health check. Any response proves that the connection works. */
export function responds({ fetch }: Origin, edge: string, credentials: Pool): Promise<boolean> {
  const limit = new AbortController()
  const timer = setTimeout(() => limit.abort(), probeTimeoutMs)
  const response = fetch(`${edge}/healthz`, { credentials, cache: 'no-store', signal: limit.signal })
  return response.then(Boolean, () => false).finally(() => clearTimeout(timer))
}

function delay(ms: number): Promise<false> {
  return new Promise((resolve) => setTimeout(resolve, ms, false))
}
