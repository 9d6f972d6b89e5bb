import type { Event, WireInbox, WireMessage, WireReadState, WireSession, WireUser } from '../wire'
import type { Room } from './room'

/** The simulated network conditions between a page and an edge. */
export interface Network {
  /** Requests and sockets are refused. */
  down: boolean
  /** Requests and sockets hang without a response. */
  hangs: boolean
  /** Requests with these credentials hang, as on a connection to a machine that has died. */
  deadPool?: RequestCredentials
  /** The edge runs a release that accepts no key for a socket. */
  needsTicket?: boolean
  /** The edge sends waiting events instead of the hello until this time. */
  waitsUntil?: number
  ms: number
  /** Delays HTTP responses after the server has built them, so that events can overtake them. */
  responseMs?: number
}

interface Server {
  readonly users: ReadonlyMap<string, WireUser>
  readonly rooms: ReadonlyMap<string, Room>
  readonly sessions: ReadonlyMap<string, WireSession>
  readonly sockets: Set<Socket>
  readonly dropsAcks: boolean
  readonly rejectWith: string
  readonly outage: string
  readonly busy: string
  readonly refusals: number[]
  readonly maxReplay: number
  readonly timeline: number
  network(edge: string): Network
  machineAt(edge: string): string
  account(userId: string): { urev: number; inbox(): WireInbox }
  channelsOf(userId: string): Room[]
  mark(channelId: string, userId: string, messageId: string): void
  state(channelId: string, userId: string): WireReadState
  post(channelId: string, userId: string, text: string, root?: string, key?: string): WireMessage
}

/** A fake WebSocket that also implements the edge's side of the connection. */
export class Socket {
  readyState = 0
  onopen?: () => void
  onmessage?: (e: { data: string }) => void
  onclose?: () => void
  onerror?: () => void
  readonly edge: string
  readonly session: string
  userId = ''
  /** Whether the last ping reported the user as active. */
  active = true
  pings = 0
  subscribed: string[] = []
  /** The last rev delivered for each channel. Empty until the client resumes. */
  readonly cursors = new Map<string, number>()
  /** If true, silently drops traffic in both directions, as after a network change. */
  dead = false

  constructor(
    readonly server: Server,
    url: string,
    protocols: string[] = [],
  ) {
    const u = new URL(url.replace(/^ws/, 'http'))
    this.edge = u.origin
    const network = server.network(this.edge)
    const key = network.needsTicket ? '' : atob(protocols[1]?.replace('parley.bearer.', '') ?? '')
    this.session = u.searchParams.get('session') ?? u.searchParams.get('ticket') ?? key.replace(/^key-/, '')
    if (!network.hangs) setTimeout(() => this.#open(), network.ms)
  }

  #open(): void {
    const userId = this.server.sessions.get(this.session)?.user.id
    if (this.readyState !== 0) return
    if (this.server.network(this.edge).down || this.server.outage || !userId) return this.end()
    this.userId = userId
    this.readyState = 1
    this.server.sockets.add(this)
    this.onopen?.()
    this.#greet(userId)
  }

  #greet(userId: string): void {
    const waitMs = (this.server.network(this.edge).waitsUntil ?? 0) - Date.now()
    if (waitMs > 0) {
      this.emit({ type: 'waiting' })
      return void setTimeout(() => this.#greet(userId), Math.min(waitMs, 1_000))
    }
    const mine = this.server.channelsOf(userId)
    const channels = mine.map((r) => ({ id: r.info.id, rev: r.log.length }))
    const urev = this.server.timeline * 2 ** 39 + this.server.account(userId).urev
    this.emit({
      type: 'hello',
      edge_id: this.server.machineAt(this.edge),
      workspace_id: 'W1',
      user_id: userId,
      urev,
      channels,
    })
  }

  emit(e: Event): void {
    const data = JSON.stringify(e)
    setTimeout(() => {
      if (this.readyState === 1 && !this.dead) this.onmessage?.({ data })
    }, this.server.network(this.edge).ms)
  }

  /** Sends a channel's changes after the client's cursor. */
  follow(id: string): void {
    const room = this.server.rooms.get(id)
    const at = this.cursors.get(id)
    if (!room?.members.has(this.userId) || at === undefined) return
    for (const c of room.log.slice(at)) this.emit(c)
    this.cursors.set(id, room.log.length)
  }

  refuse(kind: string, detail: string, retry_ms?: number): void {
    this.emit({ type: 'error', kind, detail, retry_ms })
    setTimeout(() => this.end(), this.server.network(this.edge).ms + 1)
  }

  /** Called by the page. */
  send(data: string): void {
    if (this.dead) return
    const f = JSON.parse(data) as Record<string, string> & { cursors?: Record<string, number> }
    setTimeout(() => this.readyState === 1 && this.#handleFrame(f), this.server.network(this.edge).ms)
  }

  #handleFrame(f: Record<string, string> & { cursors?: Record<string, number> }): void {
    const { id = '', channel_id = '' } = f
    switch (f.type) {
      case 'resume':
        return this.#resume(f.cursors ?? {})
      case 'presence_subscribe':
        this.subscribed = [...(f.user_ids ?? [])]
        return this.emit({
          type: 'presence_batch',
          users: this.subscribed.map((user_id) => ({
            user_id,
            status: 'online',
            profile_version: this.server.users.get(user_id)?.profile_version,
          })),
        })
      case 'ping':
        this.pings++
        this.active = !!f.active
        return this.emit({ type: 'pong', id })
      case 'typing_start':
        for (const s of this.server.sockets)
          if (s.userId !== this.userId) s.emit({ type: 'typing', channel_id, user_id: this.userId })
        return
      case 'mark_read':
        this.server.mark(channel_id, this.userId, f.last_read_message_id ?? '')
        return this.emit({ type: 'ack', id })
      case 'post': {
        if (this.server.busy) {
          this.server.refusals.push(Date.now())
          return this.emit({
            type: 'error',
            id,
            kind: this.server.busy,
            detail: 'the workspace is busy',
            retry_ms: 5_000,
          })
        }
        if (this.server.rejectWith)
          return this.emit({ type: 'error', id, kind: 'invalid', detail: this.server.rejectWith })
        const m = this.server.post(channel_id, this.userId, f.text ?? '', f.thread_root, f.client_msg_id)
        if (this.server.dropsAcks) return this.end()
        const log = this.server.rooms.get(channel_id)?.log ?? []
        const rev = log.findIndex((c) => c.type === 'message' && c.message.message_id === m.message_id) + 1
        return this.emit({ type: 'ack', id, message_id: m.message_id, ts: m.ts, seq: m.seq, rev })
      }
    }
  }

  #resume(cursors: Record<string, number>): void {
    for (const [id, at] of Object.entries(cursors)) {
      const room = this.server.rooms.get(id)
      if (id === '@user') this.emit({ type: 'resumed', channel_id: id, rev: at })
      if (!room?.members.has(this.userId)) continue
      const rev = room.log.length
      const tooOld = at > rev || rev - at > this.server.maxReplay
      this.cursors.set(id, tooOld ? rev : at)
      if (tooOld) this.emit({ type: 'reset', channel_id: id, rev })
      this.follow(id)
      this.emit({ type: 'resumed', channel_id: id, rev })
    }
    for (const id of this.cursors.keys()) this.emit({ type: 'read_state', ...this.server.state(id, this.userId) })
    this.emit({ type: 'inbox', ...this.server.account(this.userId).inbox() })
  }

  /** Called by the page. */
  close(): void {
    this.readyState = 3
    this.server.sockets.delete(this)
  }

  /** Closes the socket from the edge's side and notifies the page. */
  end(): void {
    if (this.readyState === 3) return
    this.close()
    this.onclose?.()
  }
}
