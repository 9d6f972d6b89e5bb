import { maxRetryAfterMs, type Api } from './api'
import type { Event, Hello } from './wire'

/** The longest wait for one edge's hello. */
export const maxDialTimeoutMs = 15_000
/** An urgent dial also tries the next edge after this delay. */
const hedgeDelayMs = 1_000
/** The connection is considered dead if nothing arrives for this long after a ping. */
const pingTimeoutMs = 15_000

/** A single WebSocket connection, from dial to close. */
export class Connection {
  #socket?: WebSocket
  #closed = false
  /** The number of frames received. */
  received = 0
  /** Set if the connection must be replaced although it works. */
  outdated = false
  /** The ID of the edge, from its hello. */
  edgeId?: string
  /** How long the oldest of the latest pings waited for any frame. */
  lastPingMs = 0
  /** How long the WebSocket took to open, or Infinity if it has not opened yet. */
  handshakeMs = Infinity
  lastReceivedAt = 0
  lastPingAt = 0
  connectedAt = 0
  /** The delay before reconnecting, if the last event was an error that refused the socket. */
  retryAfterMs = 0
  /** When the oldest unanswered ping was sent. */
  #unansweredPingAt = 0
  onEvent: (e: Event) => void = () => undefined
  onEnd: () => void = () => undefined

  constructor(
    api: Api,
    readonly edge: string,
  ) {
    api
      .socketAddress(edge)
      .then((address) => this.#open(api, address))
      .catch(() => this.#end())
  }

  #open(api: Api, address: [url: string, protocols?: string[]]): void {
    if (this.#closed) return
    const socket = api.edges.transport.socket(...address)
    this.#socket = socket
    const began = Date.now()
    socket.onopen = () => (this.handshakeMs = Date.now() - began)
    socket.onmessage = (m) => {
      if (this.#closed) return
      this.received++
      if (this.#unansweredPingAt > this.lastReceivedAt) this.lastPingMs = Date.now() - this.#unansweredPingAt
      this.lastReceivedAt = Date.now()
      const e = JSON.parse(String(m.data)) as Event
      this.retryAfterMs = e.type === 'error' && !e.id ? Math.min(e.retry_ms ?? 0, maxRetryAfterMs) : 0
      this.onEvent(e)
    }
    socket.onclose = socket.onerror = () => {
      if (!this.#closed && this.handshakeMs === Infinity) api.onSocketRefused(this.edge)
      this.#end()
    }
  }

  #end(): void {
    if (this.#closed) return
    this.close()
    this.onEnd()
  }

  send(frame: Record<string, unknown>): void {
    if (this.#socket?.readyState === 1) this.#socket.send(JSON.stringify(frame))
  }

  ping(active: boolean): void {
    this.lastPingAt = Date.now()
    if (this.lastReceivedAt >= this.#unansweredPingAt) this.#unansweredPingAt = this.lastPingAt
    this.send({ type: 'ping', id: 'p', active })
  }

  isUnresponsive(now: number): boolean {
    return this.#unansweredPingAt > this.lastReceivedAt && now - this.#unansweredPingAt > pingTimeoutMs
  }

  close(): void {
    this.#closed = true
    this.#socket?.close()
  }
}

/** Tries each edge once, in order, until one sends hello. */
export class Dialer {
  #conns = new Set<Connection>()
  readonly #untried: string[]
  #next?: ReturnType<typeof setTimeout>
  #finished = false
  #timedOut = false
  /** The shortest delay that the failed edges asked for, which is 0 if one of them gave none. */
  #retryAfterMs = maxRetryAfterMs

  constructor(
    readonly api: Api,
    private urgent: boolean,
    readonly timeouts: { handshakeMs: number; helloMs: number },
    readonly done: {
      found: (conn: Connection, hello: Hello) => void
      failed: (timedOut: boolean, retryAfterMs: number) => void
    },
  ) {
    this.#untried = [...api.usableEdges()]
    this.#dialNext()
  }

  expedite(): void {
    if (this.urgent || this.#finished) return
    this.urgent = true
    this.#dialNext()
  }

  #dialNext(): void {
    clearTimeout(this.#next)
    const edge = this.#finished ? undefined : this.#untried.shift()
    if (edge === undefined) return
    const conn = new Connection(this.api, edge)
    const giveUpAt = Date.now() + maxDialTimeoutMs
    this.#conns.add(conn)
    const { handshakeMs, helloMs } = this.timeouts
    const expire = () => {
      this.#timedOut = true
      conn.close()
      this.#onDialFailed(conn)
    }
    const firstMs = Math.min(handshakeMs, helloMs)
    let timer = setTimeout(() => {
      if (conn.handshakeMs === Infinity) expire()
      else timer = setTimeout(expire, helloMs - firstMs)
    }, firstMs)
    conn.onEnd = () => (clearTimeout(timer), this.#onDialFailed(conn))
    conn.onEvent = (e) => {
      if (e.type === 'waiting') {
        // The edge is alive, and another would wait for the same cell.
        clearTimeout(this.#next)
        clearTimeout(timer)
        timer = setTimeout(expire, Math.min(helloMs, giveUpAt - Date.now()))
      }
      if (e.type !== 'hello') return
      clearTimeout(timer)
      this.#conns.delete(conn)
      this.end()
      this.done.found(conn, e)
    }
    if (this.urgent) this.#next = setTimeout(() => this.#dialNext(), hedgeDelayMs)
  }

  #onDialFailed(conn: Connection): void {
    this.#conns.delete(conn)
    if (this.#finished) return
    this.#retryAfterMs = Math.min(this.#retryAfterMs, conn.retryAfterMs)
    if (this.#untried.length > 0) return this.#dialNext()
    if (this.#conns.size > 0) return
    this.#finished = true
    this.done.failed(this.#timedOut, this.#retryAfterMs)
  }

  end(): void {
    this.#finished = true
    clearTimeout(this.#next)
    for (const conn of this.#conns) conn.close()
    this.#conns.clear()
  }
}
