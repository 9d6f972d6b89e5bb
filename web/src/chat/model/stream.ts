import type { Api } from './api'
import { Trouble } from './problem'
import { userCursor, type Change, type ErrorEvent, type Event, type Hello, type Posted } from './wire'

/** Receives the events of a stream. */
export interface Listener {
  /**
   * Handles the first event of each connection. Returns the cursors to resume from: the listener's last `rev` for each
   * channel that it has, and the hello's `rev` for the others.
   */
  hello(hello: Hello): Map<string, number>
  /** Handles each change exactly once, in order. `replayed` is true for missed changes delivered during catch-up. */
  change(change: Change, caught: boolean): void
  /** Called when the stream connects or disconnects. */
  live(live: boolean): void
  /** Called when the user is signed out or the workspace is deleted. */
  over(why: ErrorEvent): void
}

/** The timeout for connecting to an edge and receiving hello. It doubles after each round that times out. */
const openFirst = 4_000
const openMax = 15_000
/** An urgent dial also tries the next edge after this delay. */
const hurryMax = 1_000
const pingEvery = 10_000
/** The connection is considered dead if nothing arrives for this long after a ping. */
const silenceMax = 15_000
/** The shorter ping timeout used after a wake-up, when the user is waiting. */
const probeMax = 700
/** A gap this long between timer ticks means that the page was suspended. */
const sleepMin = 20_000
const ackMax = 12_000
const restMax = 5_000
/** A connection that closes sooner counts as a failure, so that reconnects back off. */
const briefMax = 5_000

/**
 * Maintains a WebSocket connection to one of the edges. It delivers each change in the user's channels exactly once and
 * in order, across reconnects.
 */
export class Stream {
  #line?: Line
  #search?: Search
  #cursors = new Map<string, number>()
  #behind = new Set<string>()
  #waiting = new Map<string, { resolve: (p: Posted) => void; reject: (t: Trouble) => void }>()
  #ids = 0
  #stopped = false
  #tick?: ReturnType<typeof setInterval>
  #ticked = 0
  /** Consecutive dial rounds that failed with a timeout. */
  #mute = 0
  /** Consecutive connections that failed to open or closed early. */
  #failures = 0
  #rest?: ReturnType<typeof setTimeout>
  #asked?: Promise<undefined>
  active = true

  constructor(
    readonly api: Api,
    readonly listener: Listener,
  ) {}

  start(): void {
    this.#ticked = Date.now()
    this.#tick = setInterval(() => this.#beat(), pingEvery / 10)
    this.#seek(false)
  }

  stop(): void {
    this.#stopped = true
    clearInterval(this.#tick)
    clearTimeout(this.#rest)
    this.#search?.end()
    this.#line?.close()
    this.#line = undefined
    this.#lose()
  }

  /** Returns a channel's cursor. */
  rev(channelId: string): number | undefined {
    return this.#cursors.get(channelId)
  }

  get isLive(): boolean {
    return this.#line !== undefined
  }

  /**
   * Probes the connection and reconnects if necessary. Call it when the socket may have died silently: after system
   * sleep, after a network change, or when the page becomes visible.
   */
  wake(): void {
    if (this.#stopped) return
    const line = this.#line
    if (!line) {
      this.#failures = 0
      this.#seek(true)
      return
    }
    const heard = line.heard
    line.ping(this.active)
    setTimeout(() => {
      if (this.#line === line && line.heard === heard) this.#seek(true)
    }, probeMax)
  }

  /** Sends a frame that needs no response. The frame is dropped while disconnected. */
  say(frame: Record<string, unknown>): void {
    this.#line?.send(frame)
  }

  /** Sends a frame and waits for its ack. The error has `outcomeUnknown` set if the request may have been applied. */
  ask(frame: Record<string, unknown>): Promise<Posted> {
    const line = this.#line
    if (!line) return Promise.reject(new Trouble('offline', 'not connected to the server'))
    const id = String(++this.#ids)
    return new Promise<Posted>((resolve, reject) => {
      const late = setTimeout(() => this.#answer(id, unknown('timed out waiting for the server to respond')), ackMax)
      this.#waiting.set(id, {
        resolve: (p) => (clearTimeout(late), resolve(p)),
        reject: (t) => (clearTimeout(late), reject(t)),
      })
      line.send({ ...frame, id })
    })
  }

  #answer(id: string, a: Trouble | Posted): void {
    const w = this.#waiting.get(id)
    this.#waiting.delete(id)
    if (a instanceof Trouble) w?.reject(a)
    else w?.resolve(a)
  }

  #beat(): void {
    const now = Date.now()
    const slept = now - this.#ticked > sleepMin
    this.#ticked = now
    const line = this.#line
    // Browsers often suspend timers in hidden pages. A gap in a visible page means that the socket is probably dead.
    if (slept && globalThis.document?.visibilityState === 'visible') this.#seek(true)
    else if (slept) this.wake()
    else if (line?.isMute(now)) {
      this.#drop(line)
    } else if (line && now - line.pinged >= pingEvery) line.ping(this.active)
  }

  /** Dials the edges for a new connection. The current one stays in use until the new one receives hello. */
  #seek(hurry: boolean): void {
    clearTimeout(this.#rest)
    if (this.#stopped) return
    if (this.#search) {
      if (hurry) this.#search.hurry()
      return
    }
    const forget = () => (this.#asked = undefined)
    const patience = Math.min(openMax, openFirst * 2 ** Math.min(this.#mute, 4))
    this.#search = new Search(this.api, hurry, patience, {
      found: (line, hello) => {
        this.#search = undefined
        this.#mute = 0
        this.#take(line, hello)
      },
      failed: (slow) => {
        this.#search = undefined
        if (slow) this.#mute++
        // Browsers hide why a WebSocket was rejected, so use an HTTP request to detect an expired session.
        if (!this.#line) this.#asked ??= this.api.get('/api/v1/users/me').then(forget, forget)
        this.#later()
      },
    })
  }

  /** Schedules a reconnect: immediately the first time, then with exponential backoff and jitter. */
  #later(): void {
    const rest = this.#failures === 0 ? 0 : Math.min(restMax, 100 * 2 ** Math.min(this.#failures, 8))
    this.#failures++
    clearTimeout(this.#rest)
    this.#rest = setTimeout(() => this.#seek(true), rest * (0.5 + Math.random() / 2))
  }

  #take(line: Line, hello: Hello): void {
    const old = this.#line
    this.#line = line
    line.taken = Date.now()
    old?.close()
    this.#lose()
    this.#cursors = this.listener.hello(hello)
    this.#behind = new Set(this.#cursors.keys())
    line.onEvent = (e) => this.#event(line, e)
    line.onEnd = () => this.#drop(line)
    line.send({ type: 'resume', cursors: Object.fromEntries(this.#cursors) })
    this.api.edges.prefer(line.edge)
    this.listener.live(true)
  }

  /** Rejects all pending requests with an unknown outcome, because the server may have applied them. */
  #lose(): void {
    for (const id of [...this.#waiting.keys()]) this.#answer(id, unknown('connection lost before the server responded'))
  }

  #drop(line: Line): void {
    if (this.#line !== line) return
    line.close()
    this.#line = undefined
    this.#lose()
    this.api.edges.avoid(line.edge)
    this.listener.live(false)
    if (Date.now() - line.taken > briefMax) this.#failures = 0
    this.#later()
  }

  #event(line: Line, e: Event): void {
    if (this.#line !== line) return
    switch (e.type) {
      case 'hello':
      case 'pong':
        return
      case 'goaway':
        this.api.edges.avoid(line.edge)
        return this.#seek(true)
      case 'ack':
        return this.#answer(e.id, e as Posted)
      case 'error':
        return this.#refused(e)
      case 'resumed':
      case 'reset':
        this.#cursors.set(e.channel_id, e.rev)
        this.#behind.delete(e.channel_id)
        if (e.type === 'reset') this.listener.change(e, true)
        return
      default:
        return this.#change(line, e)
    }
  }

  #refused(e: ErrorEvent): void {
    if (e.id) {
      const t = new Trouble(e.kind, e.detail, e.field)
      t.wait = e.retry_ms ?? 0
      t.unknown = e.outcome === 'unknown' || e.kind === 'unknown'
      return this.#answer(e.id, t)
    }
    if (e.channel_id) {
      this.#cursors.delete(e.channel_id)
      this.#behind.delete(e.channel_id)
      return
    }
    if (e.kind === 'unauthentic' || e.kind === 'denied') {
      this.stop()
      this.listener.live(false)
      this.listener.over(e)
    }
  }

  /**
   * Delivers a change, skipping duplicates. On an unexpected gap in revs, it reconnects to replay the missing changes.
   */
  #change(line: Line, e: Change): void {
    const isList = e.type === 'channel' && e.urev !== undefined && e.urev > 0
    const rev = isList ? e.urev : 'rev' in e ? e.rev : undefined
    if (!rev || !('channel_id' in e)) return this.listener.change(e, false)
    const key = isList ? userCursor : e.channel_id
    const at = this.#cursors.get(key)
    if (at !== undefined && rev <= at) return
    if (at !== undefined && rev > at + 1 && !isList) return this.#drop(line)
    this.#cursors.set(key, rev)
    if (isList && e.event === 'lost') this.#cursors.delete(e.channel_id)
    this.listener.change(e, this.#behind.has(key))
  }
}

function unknown(why: string): Trouble {
  const t = new Trouble('unknown', why)
  t.unknown = true
  return t
}

/** A single WebSocket connection, from dial to close. */
class Line {
  #socket?: WebSocket
  #closed = false
  heard = 0
  pinged = 0
  taken = 0
  /** When the oldest unanswered ping was sent. */
  #asked = 0
  onEvent: (e: Event) => void = () => undefined
  onEnd: () => void = () => undefined

  constructor(
    api: Api,
    readonly edge: string,
  ) {
    api
      .socketUrl(edge)
      .then((url) => this.#open(api, url))
      .catch(() => this.#end())
  }

  #open(api: Api, url: string): void {
    if (this.#closed) return
    const socket = api.edges.ground.socket(url)
    this.#socket = socket
    socket.onmessage = (m) => {
      if (this.#closed) return
      this.heard = Date.now()
      this.onEvent(JSON.parse(String(m.data)) as Event)
    }
    socket.onclose = () => this.#end()
    socket.onerror = () => this.#end()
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
    this.pinged = Date.now()
    if (this.heard >= this.#asked) this.#asked = this.pinged
    this.send({ type: 'ping', id: 'p', active })
  }

  isMute(now: number): boolean {
    return this.#asked > this.heard && now - this.#asked > silenceMax
  }

  close(): void {
    this.#closed = true
    this.#socket?.close()
  }
}

/** Tries each edge once, in order, until one sends hello. */
class Search {
  #lines = new Set<Line>()
  #turn = 0
  #next?: ReturnType<typeof setTimeout>
  #over = false
  #slow = false

  constructor(
    readonly api: Api,
    private hurried: boolean,
    readonly patience: number,
    readonly done: { found: (line: Line, hello: Hello) => void; failed: (slow: boolean) => void },
  ) {
    this.#try()
  }

  hurry(): void {
    if (this.hurried || this.#over) return
    this.hurried = true
    this.#try()
  }

  #try(): void {
    clearTimeout(this.#next)
    if (this.#over || this.#turn >= this.api.edges.count) return
    const line = new Line(this.api, this.api.edges.at(this.#turn++))
    this.#lines.add(line)
    const late = setTimeout(() => {
      this.#slow = true
      line.close()
      this.#gone(line)
    }, this.patience)
    line.onEnd = () => (clearTimeout(late), this.#gone(line))
    line.onEvent = (e) => {
      if (e.type !== 'hello') return
      clearTimeout(late)
      this.#lines.delete(line)
      this.end()
      this.done.found(line, e)
    }
    if (this.hurried) this.#next = setTimeout(() => this.#try(), hurryMax)
  }

  #gone(line: Line): void {
    this.#lines.delete(line)
    if (this.#over) return
    if (this.#turn < this.api.edges.count) return this.#try()
    if (this.#lines.size > 0) return
    this.#over = true
    this.done.failed(this.#slow)
  }

  end(): void {
    this.#over = true
    clearTimeout(this.#next)
    for (const line of this.#lines) line.close()
    this.#lines.clear()
  }
}
