import type { Edges, Transport, WireEdge } from './edges'
import type { Pool } from './pools'
import { ApiError, translatedError } from './problem'
import type { HttpClient, RequestOptions } from './types'
import type { WireSession } from './wire'

export const browser: Transport = {
  fetch: (input, init) => fetch(input, init),
  socket: (url, protocols) => new WebSocket(url, protocols),
  origin: typeof location === 'undefined' ? '' : location.origin,
}

/** The timeout per request, and the maximum number of attempts across all edges. */
const requestTimeoutMs = 8_000
const maxAttempts = 6
/** The longest wait before a retry, whatever delay the server asks for. */
export const maxRetryAfterMs = 60_000
/** The time limit for the body of a file, which can be very large. */
const downloadTimeoutMs = 2 * 3_600_000

/** The HTTP API for one session. */
export class Api implements HttpClient {
  #key?: { key: string; renewAt: number; expiresAt: number }
  #renewing?: Promise<void>
  /** The edges that get a ticket instead of the key, which releases before 0.3.0 do not accept for a socket. */
  readonly #ticketEdges = new Set<string>()
  /** Called when the session has ended. */
  onSessionEnded: () => void = () => undefined

  constructor(
    readonly edges: Edges,
    readonly session: string,
  ) {}

  get<T>(path: string, query?: RequestOptions['query'], signal?: AbortSignal): Promise<T> {
    return this.call<T>('GET', path, { query, signal })
  }

  post<T>(path: string, body: unknown = {}, more: RequestOptions = {}): Promise<T> {
    return this.call<T>('POST', path, { ...more, body })
  }

  /** Sends a request, retrying transient errors and failing over between edges. */
  async call<T>(method: string, path: string, call: RequestOptions = {}): Promise<T> {
    let last = translatedError('offline', 'cannot reach the server; check your connection')
    for (let attempt = 0; attempt < maxAttempts; attempt++) {
      const [edge = '', other] = this.usableEdges()
      const pool = this.#poolFor(edge)
      const headers = pool === 'omit' ? this.#keyHeaders() : this.credentials(edge)
      const abandon = new AbortController()
      const onSlow = () => {
        void (other ? this.edges : this.edges.pools).check()
        const moved = this.edges.isAbandoned(edge) || this.#poolFor(edge) !== pool
        if (moved && call.idempotent !== false) abandon.abort()
      }
      try {
        return await request<T>(this.edges.transport, edge, method, path, {
          ...call,
          headers: { ...headers, ...call.headers },
          signal: call.signal ? AbortSignal.any([call.signal, abandon.signal]) : abandon.signal,
          pool,
          onSlow,
        })
      } catch (err) {
        if (!(err instanceof ApiError) || call.signal?.aborted) throw err
        if (err.kind === 'unauthentic') {
          if (pool === 'omit') this.#key = undefined
          else this.onSessionEnded()
          throw err
        }
        if (!err.retryable || (err.outcomeUnknown && call.idempotent === false)) throw err
        if (err.kind !== 'exhausted') this.edges.avoid(edge)
        last = err
        const round = Math.floor((attempt + 1) / this.usableEdges().length)
        if (attempt + 1 < maxAttempts) await sleep(Math.max(err.retryAfterMs, round * 200 * (0.5 + Math.random())))
      }
    }
    throw last
  }

  /**
   * Returns the authentication headers for an edge. The edge that served the page uses the session cookie. Other edges
   * need a session key, which is held only in memory; without a valid key, the result is undefined.
   */
  credentials(edge: string): Record<string, string> | undefined {
    return this.edges.isOwn(edge) ? { 'Parley-Session': this.session } : this.#keyHeaders()
  }

  /** Returns the edges for which the session has credentials, in the order in which to try them. */
  usableEdges(): readonly string[] {
    return this.#keyHeaders() ? this.edges.all : [this.edges.transport.origin]
  }

  #poolFor(edge: string): Pool {
    if (!this.edges.isOwn(edge)) return 'omit'
    return this.#keyHeaders() ? this.edges.pools.current : 'same-origin'
  }

  #keyHeaders(): Record<string, string> | undefined {
    if (this.#key && this.#key.expiresAt > Date.now()) return { Authorization: `Bearer ${this.#key.key}` }
    return undefined
  }

  /** Fetches the session key needed for failover to another edge, or renews it after half its lifetime. */
  async renewKey(): Promise<void> {
    if (this.#key && this.#key.renewAt > Date.now()) return
    this.#renewing ??= this.#renew().finally(() => (this.#renewing = undefined))
    return this.#renewing
  }

  async #renew(): Promise<void> {
    const path = `/api/v1/sessions/${encodeURIComponent(this.session)}/keys`
    const got = await this.post<{ key: string; expires_ts: string }>(path)
    const now = Date.now()
    const expiresAt = Date.parse(got.expires_ts)
    this.#key = { key: got.key, expiresAt, renewAt: now + (expiresAt - now) / 2 }
  }

  /**
   * Returns the URL and the subprotocols of an edge's WebSocket. The edge that served the page accepts the cookie. Others
   * get the session key in a subprotocol, because proxies log URLs.
   */
  async socketAddress(edge: string): Promise<[url: string, protocols?: string[]]> {
    const url = `${edge.replace(/^http/, 'ws')}/connect?resume=1&waiting=1`
    if (this.edges.isOwn(edge)) return [`${url}&session=${encodeURIComponent(this.session)}`]
    const headers = this.credentials(edge)
    if (!headers)
      throw translatedError('unavailable', 'cannot fail over to this edge: no session key has been issued yet')
    if (!this.#ticketEdges.has(edge)) {
      const base64url = btoa(this.#key?.key ?? '').replace(/[+/=]/g, (c) => ({ '+': '-', '/': '_' })[c] ?? '')
      return [url, ['parley', `parley.bearer.${base64url}`]]
    }
    const { ticket } = await request<{ ticket: string }>(this.edges.transport, edge, 'POST', '/api/v1/tickets', {
      headers,
      body: {},
    })
    return [`${url}&ticket=${encodeURIComponent(ticket)}`]
  }

  /** Changes between the key and a ticket after an edge has refused a socket, because browsers hide the reason. */
  onSocketRefused(edge: string): void {
    if (!this.#ticketEdges.delete(edge)) this.#ticketEdges.add(edge)
  }
}

/** A request without a response is slow after this time, and is reported again at half the interval. */
const slowRequestMs = 1_000

/** Calls onSlow repeatedly until the response arrives. */
async function watch(response: Promise<Response>, onSlow?: () => void): Promise<Response> {
  let ticks = 0
  const timer = setInterval(() => ++ticks > 1 && onSlow?.(), slowRequestMs / 2)
  return response.finally(() => clearInterval(timer))
}

/** Sends one request to one edge, without retries. */
export async function request<T>(
  transport: Transport,
  edge: string,
  method: string,
  path: string,
  call: RequestOptions & { pool?: Pool; onSlow?: () => void } = {},
): Promise<T> {
  const query = new URLSearchParams()
  for (const [name, value] of Object.entries(call.query ?? {})) if (value !== undefined) query.set(name, String(value))
  const limit = new AbortController()
  let timer = setTimeout(() => limit.abort(), call.timeoutMs ?? requestTimeoutMs)
  let problem: ApiError
  try {
    const sent = transport.fetch(edge + path + (query.size ? `?${query}` : ''), {
      method,
      headers: { ...call.headers, ...(call.body === undefined ? {} : { 'Content-Type': 'application/json' }) },
      body: call.body === undefined ? undefined : JSON.stringify(call.body),
      credentials: call.pool ?? (edge === transport.origin ? 'same-origin' : 'omit'),
      cache: 'no-store',
      signal: call.signal ? AbortSignal.any([call.signal, limit.signal]) : limit.signal,
    })
    const res = await watch(sent, call.onSlow)
    if (res.ok && call.blob) {
      clearTimeout(timer)
      timer = setTimeout(() => limit.abort(), downloadTimeoutMs)
      return (await res.blob()) as T
    }
    if (res.ok && res.body && call.onLine) {
      await readLines(res.body, call.onLine, () => {
        clearTimeout(timer)
        timer = setTimeout(() => limit.abort(), call.timeoutMs ?? requestTimeoutMs)
      })
      return undefined as T
    }
    if (res.ok) return (res.status === 204 ? undefined : await res.json()) as T
    problem = await responseError(res)
  } catch {
    problem = translatedError('offline', 'cannot reach the server; check your connection')
    problem.outcomeUnknown = true
  } finally {
    clearTimeout(timer)
  }
  throw problem
}

async function readLines(body: ReadableStream<Uint8Array>, onLine: (value: unknown) => void, onData: () => void) {
  const [reader, decoder] = [body.getReader(), new TextDecoder()]
  let rest = ''
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    onData()
    const lines = decoder.decode(chunk.value, { stream: true }).split('\n')
    lines[0] = rest + lines[0]
    rest = lines.pop() ?? ''
    for (const line of lines) onLine(JSON.parse(line))
  }
}

type ProblemDocument = Partial<Record<'kind' | 'detail' | 'field' | 'outcome' | 'code', string>> & { args?: string[] }

export async function responseError(res: Response): Promise<ApiError> {
  const d = (await res.json().catch(() => ({}))) as ProblemDocument
  const t = translatedError(
    d.kind ?? kinds[res.status] ?? (res.status >= 500 ? 'unavailable' : 'invalid'),
    d.detail ?? describeStatus(res.status),
    d.field,
  )
  t.code = d.code
  t.args = d.args
  t.outcomeUnknown = d.outcome === 'unknown' || (!d.kind && res.status >= 500)
  t.retryAfterMs = Math.min((Number(res.headers.get('Retry-After')) || 0) * 1000, maxRetryAfterMs)
  return t
}

/** Describes an error response that is not Parley's. HTTP/2 has no status text. */
function describeStatus(status: number): string {
  if (status === 413) return 'a proxy in front of Parley refused the request as too large'
  return `the server responded with status ${status}`
}

const kinds: Record<number, string> = {
  401: 'unauthentic',
  403: 'denied',
  404: 'not_found',
  409: 'conflict',
  413: 'proxy_limit',
  421: 'moved',
  429: 'exhausted',
  507: 'full',
}

/** Returns a header that lets the server recognize the retries of one request. */
export function idempotencyKey(): Record<string, string> {
  return { 'Idempotency-Key': crypto.getRandomValues(new Uint32Array(4)).join('-') }
}

export function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}

/** The API endpoints that do not require a session. */
export class PublicApi {
  constructor(readonly edges: Edges) {}

  sessions(): Promise<{ sessions: WireSession[] }> {
    return request(this.edges.transport, this.edges.transport.origin, 'GET', '/api/v1/sessions')
  }

  async discoverEdges(): Promise<void> {
    const { edges } = await request<{ edges: WireEdge[] }>(
      this.edges.transport,
      this.edges.first,
      'GET',
      '/api/v1/edges',
    )
    await this.edges.update(edges)
  }

  post<T>(path: string, body: unknown, headers: Record<string, string> = {}): Promise<T> {
    return request(this.edges.transport, this.edges.transport.origin, 'POST', path, { body, headers })
  }
}
