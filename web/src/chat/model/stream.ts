import type { Api } from './api'
import { Dialer, maxDialTimeoutMs, type Connection } from './connection'
import { ApiError, translatedError } from './problem'
import { userCursor, type Change, type ErrorEvent, type Event, type Hello, type Posted } from './wire'

/** Receives the events of a stream. */
export interface Listener {
  /**
   * Handles the first event of each connection. Returns the cursors to resume from: the listener's last `rev` for each
   * channel that it has, and the hello's `rev` for the others.
   */
  hello(hello: Hello): Map<string, number>
  /** Handles each change exactly once, in order. `replayed` is true for missed changes delivered during catch-up. */
  change(change: Change, replayed: boolean): void
  /** Called when the stream connects or disconnects. */
  setConnected(setConnected: boolean): void
  /** Called while disconnected with the server's reason why the workspace is unavailable, or '' if it gave none. */
  onOutage(reason: string): void
  /** Called when the user is signed out or the workspace is deleted. */
  onSessionEnded(why: ErrorEvent): void
}

/** The timeout for connecting to an edge and receiving hello. It doubles after each round that times out. */
const initialDialTimeoutMs = 4_000
const pingIntervalMs = 10_000
/*
 * A machine that dies sends no reset, so the stream pings a socket that is silent for too long. If the ping gets no
 * response either, it opens another socket, and keeps the old one until that is ready.
 */
/** How long a request waits for its ack before the ping. */
const slowAckMs = 500
/** How long a socket receives nothing before the ping, while the user is active and the page is visible. */
const activeSilenceMs = 2_500
/** The pong timeout doubles whenever a pong is late, because the network or the edge is then only slow. */
const minPongTimeoutMs = 1_000
const maxPongTimeoutMs = 8_000
/** It halves after prompt pongs for this long. */
const pongRecoveryMs = 60_000
/**
 * The least timeout for the WebSocket handshake with the only edge. Behind one URL, the next attempt may reach another
 * machine, but browsers start it only after this one has ended. It doubles like the dial timeout.
 */
const minHandshakeTimeoutMs = 1_000
/** The shorter ping timeout used after a wake-up, when the user is waiting. */
const probeTimeoutMs = 700
/** A gap this long between timer ticks means that the page was suspended. */
const suspendThresholdMs = 20_000
const ackTimeoutMs = 12_000
const maxBackoffMs = 5_000
/** A connection that closes sooner counts as a failure, so that reconnects back off. */
const minStableMs = 5_000

/**
 * Maintains a WebSocket connection to one of the edges. It delivers each change in the user's channels exactly once and
 * in order, across reconnects.
 */
export class Stream {
  #conn?: Connection
  #dialer?: Dialer
  #cursors = new Map<string, number>()
  #behind = new Set<string>()
  #pending = new Map<string, { resolve: (p: Posted) => void; reject: (t: ApiError) => void }>()
  #ids = 0
  #stopped = false
  #tick?: ReturnType<typeof setInterval>
  #ticked = 0
  /** Consecutive dial rounds that failed with a timeout. */
  #dialTimeouts = 0
  /** Consecutive connections that failed to open or closed early. */
  #failures = 0
  /** How long the last successful WebSocket handshake took. */
  #handshakeMs = Infinity
  /** It outlasts a connection, because the next one uses the same network. */
  #pongTimeoutMs = minPongTimeoutMs
  #promptSince = 0
  /** Set while the only reason to dial is that the connection is silent. */
  #suspect?: Connection
  #silenceTimer?: ReturnType<typeof setTimeout>
  #retryTimer?: ReturnType<typeof setTimeout>
  #sessionCheck?: Promise<void>
  #active = true

  constructor(
    readonly api: Api,
    readonly listener: Listener,
  ) {}

  start(): void {
    this.#ticked = Date.now()
    this.#tick = setInterval(() => this.#heartbeat(), pingIntervalMs / 10)
    this.api.edges.onNearer.add(this.#moveNearer)
    this.#dial(false)
  }

  readonly #moveNearer = async (): Promise<void> => {
    await this.api.renewKey().catch(() => undefined) // another edge needs the key
    if (this.#conn && this.#conn.edge !== this.api.usableEdges()[0]) this.#replace(this.#conn)
  }

  stop(): void {
    this.#stopped = true
    this.api.edges.onNearer.delete(this.#moveNearer)
    clearInterval(this.#tick)
    clearTimeout(this.#silenceTimer)
    clearTimeout(this.#retryTimer)
    this.#dialer?.end()
    this.#conn?.close()
    this.#conn = undefined
    this.#rejectPending()
  }

  /** Returns a channel's cursor. */
  rev(channelId: string): number | undefined {
    return this.#cursors.get(channelId)
  }

  get isLive(): boolean {
    return this.#conn !== undefined
  }

  /**
   * Probes the connection and reconnects if necessary. Call it when the socket may have died silently: after system
   * sleep, after a network change, or when the page becomes visible.
   */
  wake(): void {
    if (this.#stopped) return
    const conn = this.#conn
    if (!conn) {
      this.#failures = 0
      this.#dial(true)
      return
    }
    this.#probe(conn, probeTimeoutMs)
  }

  /** Pings the edge, and dials a replacement if nothing arrives in time. */
  #probe(conn: Connection, timeoutMs = this.#pongTimeoutMs): void {
    const received = conn.received
    conn.ping(this.#active)
    setTimeout(() => {
      if (this.#conn !== conn || conn.received !== received || this.#suspect) return
      if (this.#dialer || conn.outdated) return this.#dial(true)
      this.api.edges.avoid(conn.edge, conn.edgeId)
      this.#dial(true)
      this.#suspect = conn
    }, timeoutMs)
  }

  /** Stops dialing, because the connection was only slow. */
  #clearSuspicion(conn: Connection): void {
    this.#suspect = undefined
    this.#pongTimeoutMs = Math.min(2 * this.#pongTimeoutMs, maxPongTimeoutMs)
    this.#promptSince = Date.now()
    this.api.edges.prefer(conn.edge)
    clearTimeout(this.#retryTimer)
    this.#dialer?.end()
    this.#dialer = undefined
  }

  /** Probes the connection whenever it has been silent for a short time while the user is watching. */
  #watchSilence(conn: Connection): void {
    const remainingMs = Math.max(conn.lastReceivedAt, conn.lastPingAt) + activeSilenceMs - Date.now()
    const watching = this.#active && globalThis.document?.visibilityState !== 'hidden'
    if (remainingMs <= 0 && watching && this.#conn === conn) this.#probe(conn)
    clearTimeout(this.#silenceTimer)
    const delayMs = remainingMs > 0 ? Math.min(remainingMs, activeSilenceMs) : activeSilenceMs
    this.#silenceTimer = setTimeout(() => this.#watchSilence(conn), delayMs)
  }

  /** Reports to the server whether the user is active. */
  setActive(active: boolean): void {
    if (active !== this.#active) this.#conn?.ping(active)
    this.#active = active
  }

  /** Sends a frame that needs no response. The frame is dropped while disconnected. */
  send(frame: Record<string, unknown>): void {
    this.#conn?.send(frame)
  }

  /** Sends a frame and waits for its ack. The error has `outcomeUnknown` set if the request may have been applied. */
  request(frame: Record<string, unknown>): Promise<Posted> {
    const conn = this.#conn
    if (!conn) return Promise.reject(translatedError('offline', 'not connected to the server'))
    const id = String(++this.#ids)
    return new Promise<Posted>((resolve, reject) => {
      const timer = setTimeout(
        () => this.#settleRequest(id, unknown('timed out waiting for the server to respond')),
        ackTimeoutMs,
      )
      const slow = setTimeout(() => this.#probe(conn), slowAckMs)
      this.#pending.set(id, {
        resolve: (p) => (clearTimeout(timer), clearTimeout(slow), resolve(p)),
        reject: (t) => (clearTimeout(timer), clearTimeout(slow), reject(t)),
      })
      conn.send({ ...frame, id })
    })
  }

  #settleRequest(id: string, a: ApiError | Posted): void {
    const w = this.#pending.get(id)
    this.#pending.delete(id)
    if (a instanceof ApiError) w?.reject(a)
    else w?.resolve(a)
  }

  #heartbeat(): void {
    const now = Date.now()
    const slept = now - this.#ticked > suspendThresholdMs
    this.#ticked = now
    const conn = this.#conn
    // Browsers often suspend timers in hidden pages. A gap in a visible page means that the socket is probably dead.
    if (slept && globalThis.document?.visibilityState === 'visible') this.#dial(true)
    else if (slept) this.wake()
    else if (conn?.isUnresponsive(now)) {
      this.#drop(conn)
    } else if (conn && now - conn.lastPingAt >= pingIntervalMs) this.#probe(conn)
  }

  /** Dials the edges for a new connection. The current one stays in use until the new one receives hello. */
  #dial(urgent: boolean): void {
    clearTimeout(this.#retryTimer)
    if (this.#stopped) return
    if (this.#dialer) {
      if (urgent) this.#dialer.expedite()
      return
    }
    const scaled = (ms: number) => Math.min(maxDialTimeoutMs, ms * 2 ** Math.min(this.#dialTimeouts, 4))
    const hasOthers = this.api.usableEdges().length > 1
    const handshakeMs = hasOthers ? Infinity : Math.max(minHandshakeTimeoutMs, 3 * this.#handshakeMs)
    const timeouts = { handshakeMs: scaled(handshakeMs), helloMs: scaled(initialDialTimeoutMs) }
    this.#dialer = new Dialer(this.api, urgent, timeouts, {
      found: (conn, hello) => {
        this.#handshakeMs = conn.handshakeMs
        const silent = this.#suspect?.edge
        if (silent === conn.edge) void this.api.edges.pools.check()
        this.#dialer = undefined
        this.#dialTimeouts = 0
        this.#adopt(conn, hello)
        if (silent) this.api.edges.abandon(silent)
      },
      failed: (timedOut, retryAfterMs) => {
        this.#dialer = undefined
        if (timedOut) this.#dialTimeouts++
        if (!this.#conn) this.#sessionCheck ??= this.#checkSession()
        this.#scheduleReconnect(retryAfterMs)
      },
    })
  }

  /** Detects an expired session or an outage with an HTTP request, because browsers hide why a WebSocket was rejected. */
  async #checkSession(): Promise<void> {
    let reason = ''
    try {
      await this.api.get('/api/v1/users/me')
    } catch (err) {
      // An unknown outcome means that the error came from a proxy, which cannot explain the outage.
      if (err instanceof ApiError && err.kind === 'unavailable' && !err.outcomeUnknown) reason = err.message
    }
    this.#sessionCheck = undefined
    if (!this.#conn) this.listener.onOutage(reason)
  }

  /**
   * Schedules a reconnect after the delay that the server asked for. It adds nothing the first time, and then an
   * exponential backoff with jitter.
   */
  #scheduleReconnect(retryAfterMs: number): void {
    const backoff = this.#failures === 0 ? 0 : Math.min(maxBackoffMs, 100 * 2 ** Math.min(this.#failures, 8))
    this.#failures++
    clearTimeout(this.#retryTimer)
    this.#retryTimer = setTimeout(() => this.#dial(true), retryAfterMs + backoff * (0.5 + Math.random() / 2))
  }

  #adopt(conn: Connection, hello: Hello): void {
    const old = this.#conn
    this.#conn = conn
    this.#suspect = undefined
    if (old) this.#failures = 0
    this.#watchSilence(conn)
    conn.connectedAt = Date.now()
    conn.edgeId = hello.edge_id
    old?.close()
    this.#rejectPending()
    this.#cursors = this.listener.hello(hello)
    this.#behind = new Set(this.#cursors.keys())
    conn.onEvent = (e) => this.#event(conn, e)
    conn.onEnd = () => this.#drop(conn)
    conn.send({ type: 'resume', cursors: Object.fromEntries(this.#cursors) })
    this.api.edges.prefer(conn.edge)
    this.listener.setConnected(true)
  }

  /** Rejects all pending requests with an unknown outcome, because the server may have applied them. */
  #rejectPending(): void {
    for (const id of [...this.#pending.keys()])
      this.#settleRequest(id, unknown('connection lost before the server responded'))
  }

  #drop(conn: Connection): void {
    if (this.#conn !== conn) return
    conn.close()
    this.#conn = this.#suspect = undefined
    this.#rejectPending()
    this.api.edges.avoid(conn.edge, conn.edgeId)
    this.listener.setConnected(false)
    if (Date.now() - conn.connectedAt > minStableMs) this.#failures = 0
    this.#scheduleReconnect(conn.retryAfterMs)
  }

  #event(conn: Connection, e: Event): void {
    if (this.#conn !== conn) return
    if (this.#suspect) this.#clearSuspicion(conn)
    switch (e.type) {
      case 'hello':
      case 'waiting':
        return
      case 'pong':
        return this.#onPong(conn.lastPingMs)
      case 'goaway':
        this.api.edges.avoid(conn.edge, conn.edgeId)
        return this.#replace(conn)
      case 'ack':
        return this.#settleRequest(e.id, e as Posted)
      case 'error':
        return this.#onError(e)
      case 'resumed':
      case 'reset':
        this.#cursors.set(e.channel_id, e.rev)
        this.#behind.delete(e.channel_id)
        if (e.type === 'reset') this.listener.change(e, true)
        // Only a hello lists the user's channels, including those that the skipped changes removed.
        if (e.type === 'reset' && e.channel_id === userCursor) this.#replace(conn)
        return
      default:
        return this.#change(conn, e)
    }
  }

  #onPong(tookMs: number): void {
    const prompt = tookMs < this.#pongTimeoutMs / 4
    if (prompt && Date.now() - this.#promptSince < pongRecoveryMs) return
    if (prompt) this.#pongTimeoutMs = Math.max(this.#pongTimeoutMs / 2, minPongTimeoutMs)
    this.#promptSince = Date.now()
  }

  /** Dials a new connection, also if the current one keeps responding. */
  #replace(conn: Connection): void {
    conn.outdated = true
    this.#dial(true)
  }

  #onError(e: ErrorEvent): void {
    if (e.id) {
      const t = translatedError(e.kind, e.detail, e.field)
      t.retryAfterMs = e.retry_ms ?? 0
      t.outcomeUnknown = e.outcome === 'unknown' || e.kind === 'unknown'
      return this.#settleRequest(e.id, t)
    }
    if (e.channel_id) {
      this.#cursors.delete(e.channel_id)
      this.#behind.delete(e.channel_id)
      return
    }
    if (e.kind === 'unauthentic' || e.kind === 'denied') {
      this.stop()
      this.listener.setConnected(false)
      this.listener.onSessionEnded(e)
    }
  }

  /**
   * Delivers a change, skipping duplicates. On an unexpected gap in revs, it reconnects to replay the missing changes.
   */
  #change(conn: Connection, e: Change): void {
    const isList = e.type === 'channel' && e.urev !== undefined && e.urev > 0
    const rev = isList ? e.urev : 'rev' in e ? e.rev : undefined
    if (!rev || !('channel_id' in e)) return this.listener.change(e, false)
    const key = isList ? userCursor : e.channel_id
    const at = this.#cursors.get(key)
    if (at !== undefined && rev <= at) return
    if (at !== undefined && rev > at + 1 && !isList) return this.#drop(conn)
    this.#cursors.set(key, rev)
    if (isList && e.event === 'lost') this.#cursors.delete(e.channel_id)
    this.listener.change(e, this.#behind.has(key))
  }
}

function unknown(why: string): ApiError {
  const t = translatedError('unknown', why)
  t.outcomeUnknown = true
  return t
}
