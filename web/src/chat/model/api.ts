import { Trouble } from './problem'
import type { WireSession } from './wire'

/** The browser's network APIs. Tests replace them with fakes. */
export interface Ground {
  fetch: typeof fetch
  socket: (url: string) => WebSocket
  /** The origin of the edge that served the page. */
  origin: string
}

export const browser: Ground = {
  fetch: (input, init) => fetch(input, init),
  socket: (url) => new WebSocket(url),
  origin: typeof location === 'undefined' ? '' : location.origin,
}

/**
 * The known edges, starting with the one that served the page. All workspaces share the list, so that when one finds an
 * edge down, the others avoid it too.
 */
export class Edges {
  #all: string[]
  #first = 0

  constructor(readonly ground: Ground) {
    this.#all = [ground.origin]
  }

  get count(): number {
    return this.#all.length
  }

  /** Returns the edge to use for the given attempt. */
  at(turn: number): string {
    return this.#all[(this.#first + turn) % this.#all.length] ?? this.ground.origin
  }

  isOwn(edge: string): boolean {
    return edge === this.ground.origin
  }

  /** Makes an edge the first choice after it has responded. */
  prefer(edge: string): void {
    this.#first = Math.max(0, this.#all.indexOf(edge))
  }

  /** Moves on to the next edge if the first choice has failed. */
  avoid(edge: string): void {
    if (this.at(0) === edge) this.#first = (this.#first + 1) % this.#all.length
  }

  learn(urls: readonly string[]): void {
    const first = this.at(0)
    const others = urls.map((u) => u.replace(/\/+$/, '')).filter((u) => /^https?:/.test(u) && u !== this.ground.origin)
    this.#all = [this.ground.origin, ...new Set(others)]
    this.#first = Math.max(0, this.#all.indexOf(first))
  }
}

/** The timeout per request, and the maximum number of attempts across all edges. */
const answerMax = 8_000
const triesMax = 6

export interface Call {
  query?: Record<string, string | number | boolean | undefined>
  body?: unknown
  /** Set to false if the request must not be retried after an unknown outcome. */
  repeatable?: boolean
  signal?: AbortSignal
  headers?: Record<string, string>
}

/** The HTTP API for one session. */
export class Api {
  #key?: { key: string; renew: number; over: number }
  #renewing?: Promise<void>
  /** Called when the session has ended. */
  onOver: () => void = () => undefined

  constructor(
    readonly edges: Edges,
    readonly session: string,
  ) {}

  get<T>(path: string, query?: Call['query'], signal?: AbortSignal): Promise<T> {
    return this.call<T>('GET', path, { query, signal })
  }

  post<T>(path: string, body: unknown = {}, more: Call = {}): Promise<T> {
    return this.call<T>('POST', path, { ...more, body })
  }

  /** Sends a request, retrying transient errors and failing over between edges. */
  async call<T>(method: string, path: string, call: Call = {}): Promise<T> {
    let last = new Trouble('offline', 'cannot reach the server; check your connection')
    for (let turn = 0; turn < triesMax; turn++) {
      const edge = this.edges.at(0)
      const headers = this.credentials(edge)
      if (!headers) {
        this.edges.avoid(edge)
        continue
      }
      try {
        return await ask<T>(this.edges.ground, edge, method, path, {
          ...call,
          headers: { ...headers, ...call.headers },
        })
      } catch (err) {
        if (!(err instanceof Trouble) || call.signal?.aborted) throw err
        if (err.kind === 'unauthentic') {
          if (!this.edges.isOwn(edge)) this.#key = undefined
          else this.onOver()
          throw err
        }
        if (!err.passes || (err.unknown && call.repeatable === false)) throw err
        if (err.kind !== 'exhausted') this.edges.avoid(edge)
        last = err
        const round = Math.floor((turn + 1) / this.edges.count)
        if (turn + 1 < triesMax) await pause(Math.max(err.wait, round * 200 * (0.5 + Math.random())))
      }
    }
    throw last
  }

  /**
   * Returns the authentication headers for an edge. The edge that served the page uses the session cookie. Other edges
   * need a session key, which is held only in memory; without a valid key, the result is undefined.
   */
  credentials(edge: string): Record<string, string> | undefined {
    if (this.edges.isOwn(edge)) return { 'Parley-Session': this.session }
    if (this.#key && this.#key.over > Date.now()) return { Authorization: `Bearer ${this.#key.key}` }
    return undefined
  }

  /** Fetches the session key needed for failover to another edge, or renews it after half its lifetime. */
  async keep(): Promise<void> {
    if (this.#key && this.#key.renew > Date.now()) return
    this.#renewing ??= this.#renew().finally(() => (this.#renewing = undefined))
    return this.#renewing
  }

  async #renew(): Promise<void> {
    const path = `/api/v1/sessions/${encodeURIComponent(this.session)}/keys`
    const got = await this.post<{ key: string; expires_ts: string }>(path)
    const now = Date.now()
    const over = Date.parse(got.expires_ts)
    this.#key = { key: got.key, over, renew: now + (over - now) / 2 }
  }

  /** Returns an edge's WebSocket URL. The edge that served the page accepts the cookie; other edges need a ticket. */
  async socketUrl(edge: string): Promise<string> {
    const base = edge.replace(/^http/, 'ws')
    if (this.edges.isOwn(edge)) return `${base}/connect?resume=1&session=${encodeURIComponent(this.session)}`
    const headers = this.credentials(edge)
    if (!headers) throw new Trouble('unavailable', 'cannot fail over to this edge: no session key has been issued yet')
    const { ticket } = await ask<{ ticket: string }>(this.edges.ground, edge, 'POST', '/api/v1/tickets', {
      headers,
      body: {},
    })
    return `${base}/connect?resume=1&ticket=${encodeURIComponent(ticket)}`
  }
}

/** Sends one request to one edge, without retries. */
export async function ask<T>(ground: Ground, edge: string, method: string, path: string, call: Call = {}): Promise<T> {
  const query = new URLSearchParams()
  for (const [name, value] of Object.entries(call.query ?? {})) if (value !== undefined) query.set(name, String(value))
  const limit = AbortSignal.timeout(answerMax)
  let res: Response
  try {
    res = await ground.fetch(edge + path + (query.size ? `?${query}` : ''), {
      method,
      headers: { ...call.headers, ...(call.body === undefined ? {} : { 'Content-Type': 'application/json' }) },
      body: call.body === undefined ? undefined : JSON.stringify(call.body),
      credentials: edge === ground.origin ? 'same-origin' : 'omit',
      cache: 'no-store',
      signal: call.signal ? AbortSignal.any([call.signal, limit]) : limit,
    })
    if (res.ok) return (res.status === 204 ? undefined : await res.json()) as T
  } catch {
    const t = new Trouble('offline', 'cannot reach the server; check your connection')
    t.unknown = true
    throw t
  }
  throw await refused(res)
}

async function refused(res: Response): Promise<Trouble> {
  const d = (await res.json().catch(() => ({}))) as { kind?: string; detail?: string; field?: string; outcome?: string }
  const t = new Trouble(
    d.kind ?? kinds[res.status] ?? (res.status >= 500 ? 'unavailable' : 'invalid'),
    d.detail ?? res.statusText,
    d.field,
  )
  t.unknown = d.outcome === 'unknown' || (!d.kind && res.status >= 500)
  t.wait = Math.min(Number(res.headers.get('Retry-After')) || 0, 30) * 1000
  return t
}

const kinds: Record<number, string> = {
  401: 'unauthentic',
  403: 'denied',
  404: 'not_found',
  409: 'conflict',
  429: 'exhausted',
}

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}

/** The API endpoints that do not require a session. */
export class Door {
  constructor(readonly edges: Edges) {}

  sessions(): Promise<{ sessions: WireSession[] }> {
    return ask(this.edges.ground, this.edges.ground.origin, 'GET', '/api/v1/sessions')
  }

  async learnEdges(): Promise<void> {
    const { edges } = await ask<{ edges: { url: string }[] }>(
      this.edges.ground,
      this.edges.ground.origin,
      'GET',
      '/api/v1/edges',
    )
    this.edges.learn(edges.map((e) => e.url))
  }

  post<T>(path: string, body: unknown, headers: Record<string, string> = {}): Promise<T> {
    return ask(this.edges.ground, this.edges.ground.origin, 'POST', path, { body, headers })
  }
}
