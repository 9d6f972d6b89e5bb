import type { ConsoleService, ControlService } from './types'

type Calls = ControlService & ConsoleService
export type Call = keyof Calls

/** An error response from the control plane, or a failure to reach it. */
export class ApiError extends Error {
  constructor(
    message: string,
    /** The error kind from the Parley-Kind response header, such as `conflict` or `unavailable`. */
    readonly kind: string,
    /** The invalid request field, if any. */
    readonly field = '',
  ) {
    super(message)
    this.name = 'ApiError'
  }

  /** Reports whether the control plane is temporarily unavailable. */
  get unavailable() {
    return ['unavailable', 'unreachable', 'unknown'].includes(this.kind)
  }
}

const consoleCalls = new Set<Call>(['LookAtLink', 'SignIn', 'GetSession', 'CreateKey', 'SignOut'])

/** A slower node is probably down: most requests take milliseconds, and planning thousands of moves takes seconds. */
const requestTimeoutMs = 30_000
/** The timeout for a read that plans nothing. It covers a report that waits for unreachable cells. */
const readTimeoutMs = 10_000

const isLoopback = (host: string) => /^(localhost|127(\.\d+){3}|\[::1\])$/.test(host)

/** Session keys expire after ten minutes. */
const keyRenewMs = 5 * 60_000

/**
 * The control plane API client. It calls the node that served the page, using the session cookie. If that node is down,
 * it fails over to the other nodes in order, using a session key that is held only in memory.
 */
export class Client {
  #nodes: string[] = ['']
  #nodeIndex = 0
  #key = ''
  #keyIssuedAt = 0
  #probing = false

  /** The URL of the node in use after a failover. Empty while the client uses the node that served the page. */
  get failoverNode(): string {
    return this.#nodes[this.#nodeIndex] ?? ''
  }

  /** Sets the URLs of the nodes available for failover. Nodes accept plain HTTP only from their own machine. */
  setNodes(urls: string[]) {
    const others = urls.map((u) => new URL(u)).filter((u) => u.host !== location.host)
    const now = this.failoverNode
    this.#nodes = ['', ...others.map((u) => (isLoopback(u.hostname) ? `${location.protocol}//${u.host}` : u.origin))]
    this.#nodeIndex = Math.max(0, this.#nodes.indexOf(now))
  }

  async call<C extends Call>(name: C, request: Calls[C][0], options: { stale?: boolean } = {}): Promise<Calls[C][1]> {
    const isRead = /^(Get|List|Explain|Look|Plan)/.test(name)
    let lastError: unknown
    for (let tried = 0; tried < this.#nodes.length; tried++) {
      if (this.#nodeIndex !== 0 && !this.#key) this.#nodeIndex = 0
      const node = this.failoverNode
      try {
        return await this.#request(node, name, request, options.stale)
      } catch (e) {
        if (e instanceof ApiError) throw e
        lastError = e
      }
      // Concurrent requests fail together, and must skip only one node.
      if (node === this.failoverNode) this.#nodeIndex = (this.#nodeIndex + 1) % this.#nodes.length
      // The node may have applied a write before it failed, so retry only reads.
      if (!isRead) throw new ApiError(String(lastError), 'unknown')
    }
    throw new ApiError(String(lastError), 'unreachable')
  }

  /**
   * Returns to the node that served the page if it serves reads again. Unless `stale` is set, that node must also reach
   * the leader, so that the client does not return to one that is partitioned.
   */
  async failBack(stale: boolean) {
    if (!this.failoverNode || this.#probing) return
    this.#probing = true
    try {
      await this.#request('', 'GetPlacementPolicy', {}, stale)
      this.#nodeIndex = 0
    } catch {
      // The node is still unavailable, and the next call probes it again.
    } finally {
      this.#probing = false
    }
  }

  async #request<C extends Call>(node: string, name: C, request: Calls[C][0], stale = false): Promise<Calls[C][1]> {
    const headers: Record<string, string> = { 'Content-Type': 'application/json', 'Parley-Console': '1' }
    if (stale) headers['Parley-Consistency'] = 'stale'
    if (node) headers['Authorization'] = `Bearer ${this.#key}`
    const service = consoleCalls.has(name) ? 'ConsoleService' : 'ControlService'
    const response = await fetch(`${node}/parley.control.v1.${service}/${name}`, {
      method: 'POST',
      headers,
      body: JSON.stringify(request),
      credentials: 'same-origin',
      signal: AbortSignal.timeout(/^(Get|List)/.test(name) ? readTimeoutMs : requestTimeoutMs),
    })
    if (response.ok) return (await response.json()) as Calls[C][1]
    const body = (await response.json().catch(() => ({}))) as { message?: string; code?: string }
    throw new ApiError(
      body.message ?? `status ${response.status}`,
      response.headers.get('Parley-Kind') ?? body.code ?? 'unavailable',
      response.headers.get('Parley-Field') ?? '',
    )
  }

  /** Discards the key of a session that ends, and returns to the node that served the page. */
  dropKey() {
    this.#key = ''
    this.#keyIssuedAt = 0
    this.#nodeIndex = 0
  }

  /** Fetches or renews the session key needed for failover to another node. */
  async renewKey() {
    if (Date.now() - this.#keyIssuedAt < keyRenewMs) return
    const created = await this.call('CreateKey', {})
    this.#key = created.key ?? ''
    this.#keyIssuedAt = Date.now()
  }
}

export const client = new Client()
export const call = client.call.bind(client) as Client['call']

/** Fetches the pages of a list until it ends or the row limit is reached. */
export async function listAll<T>(
  list: (token: string) => Promise<[T[] | undefined, string | undefined]>,
  maxRows = 5000,
) {
  const out: T[] = []
  for (let token = ''; out.length < maxRows;) {
    const [rows, next] = await list(token)
    out.push(...(rows ?? []))
    if (!next) break
    token = next
  }
  return out
}
