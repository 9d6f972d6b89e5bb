import type { ConsoleService, ControlService } from './types'

type Calls = ControlService & ConsoleService
export type Call = keyof Calls

/** An error response from the control plane, or a failure to reach it. */
export class Refused extends Error {
  constructor(
    message: string,
    /** The error kind from the Parley-Kind response header, such as `conflict` or `unavailable`. */
    readonly kind: string,
    /** The invalid request field, if any. */
    readonly field = '',
  ) {
    super(message)
    this.name = 'Refused'
  }

  /** Reports whether the control plane is temporarily unavailable. */
  get away() {
    return ['unavailable', 'unreachable', 'unknown'].includes(this.kind)
  }
}

const consoleCalls = new Set<Call>(['LookAtLink', 'SignIn', 'GetSession', 'CreateKey', 'SignOut'])

/** A slower node is probably down: most requests take milliseconds, and planning thousands of moves takes seconds. */
const answerMs = 30_000

/** Session keys expire after ten minutes. */
const keyRenewMs = 5 * 60_000

/**
 * The control plane API client. It calls the node that served the page, using the session cookie. If that node is down,
 * it fails over to the other nodes in order, using a session key that is held only in memory.
 */
export class Client {
  #nodes: string[] = ['']
  #at = 0
  #key = ''
  #keyAt = 0

  /** The URL of the node in use after a failover. Empty while the client uses the node that served the page. */
  get elsewhere(): string {
    return this.#nodes[this.#at] ?? ''
  }

  /** Sets the URLs of the nodes available for failover. */
  know(urls: string[]) {
    const here = location.origin
    const others = urls.map((u) => new URL(u).host).filter((host) => host !== location.host)
    const now = this.elsewhere
    this.#nodes = ['', ...others.map((host) => `${new URL(here).protocol}//${host}`)]
    this.#at = Math.max(0, this.#nodes.indexOf(now))
  }

  async call<C extends Call>(name: C, request: Calls[C][0], how: { stale?: boolean } = {}): Promise<Calls[C][1]> {
    const reads = /^(Get|List|Explain|Look|Plan)/.test(name)
    let gone: unknown
    for (let tried = 0; tried < this.#nodes.length; tried++) {
      if (this.#at !== 0 && !this.#key) this.#at = 0
      try {
        const answer = await this.#ask(this.#nodes[this.#at] ?? '', name, request, how.stale)
        return answer
      } catch (e) {
        if (e instanceof Refused) throw e
        gone = e
      }
      this.#at = (this.#at + 1) % this.#nodes.length
      // The node may have applied a write before it failed, so retry only reads.
      if (!reads) throw new Refused(String(gone), 'unknown')
    }
    throw new Refused(String(gone), 'unreachable')
  }

  async #ask<C extends Call>(node: string, name: C, request: Calls[C][0], stale = false): Promise<Calls[C][1]> {
    const headers: Record<string, string> = { 'Content-Type': 'application/json', 'Parley-Console': '1' }
    if (stale) headers['Parley-Consistency'] = 'stale'
    if (node) headers['Authorization'] = `Bearer ${this.#key}`
    const service = consoleCalls.has(name) ? 'ConsoleService' : 'ControlService'
    const answer = await fetch(`${node}/parley.control.v1.${service}/${name}`, {
      method: 'POST',
      headers,
      body: JSON.stringify(request),
      credentials: 'same-origin',
      signal: AbortSignal.timeout(answerMs),
    })
    if (answer.ok) return (await answer.json()) as Calls[C][1]
    const said = (await answer.json().catch(() => ({}))) as { message?: string; code?: string }
    throw new Refused(
      said.message ?? answer.statusText,
      answer.headers.get('Parley-Kind') ?? said.code ?? 'unavailable',
      answer.headers.get('Parley-Field') ?? '',
    )
  }

  /** Fetches or renews the session key needed for failover to another node. */
  async prepare() {
    if (Date.now() - this.#keyAt < keyRenewMs) return
    const made = await this.call('CreateKey', {})
    this.#key = made.key ?? ''
    this.#keyAt = Date.now()
  }
}

export const client = new Client()
export const call = client.call.bind(client) as Client['call']

/** Fetches the pages of a list until it ends or the row limit is reached. */
export async function all<T>(list: (token: string) => Promise<[T[] | undefined, string | undefined]>, most = 5000) {
  const out: T[] = []
  for (let token = ''; out.length < most;) {
    const [rows, next] = await list(token)
    out.push(...(rows ?? []))
    if (!next) break
    token = next
  }
  return out
}
