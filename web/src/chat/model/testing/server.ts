import type { Transport } from '../api'
import type { Change, Event, WireChannel, WireMessage, WirePage, WireReadState, WireSession, WireUser } from '../wire'

interface Room {
  info: Omit<WireChannel, 'is_member' | 'member_count'>
  members: Set<string>
  log: (Change & { rev: number })[]
  messages: WireMessage[]
  replies: Map<string, WireMessage[]>
  read: Map<string, string>
  /** The message count at the time each user joined. */
  joined: Map<string, number>
  keys: Map<string, WireMessage>
}

/** The simulated network conditions between a page and an edge. */
export interface Network {
  /** Requests and sockets are refused. */
  down: boolean
  /** Requests and sockets hang without a response. */
  hangs: boolean
  ms: number
}

/**
 * An in-memory fake server with channel logs, read state and several edges, for tests with fake timers and UI
 * development without a cluster. It provides the guarantees in docs/api/protocol.md: posts are idempotent per key, each
 * channel is totally ordered, and a resume replays all missed changes.
 */
export class Server {
  readonly edges: readonly string[]
  readonly networks = new Map<string, Network>()
  readonly users = new Map<string, WireUser>()
  readonly rooms = new Map<string, Room>()
  readonly sessions = new Map<string, WireSession>()
  readonly sockets = new Set<Socket>()
  /** The request log, with entries such as `GET /api/v1/…`. */
  readonly requests: string[] = []
  /** If true, posts are applied but their acks are dropped. */
  dropsAcks = false
  /** If true, ignores the `ids` and `mine` parameters, as older servers do. */
  old = false
  /** If set, posts are rejected with this error message. */
  rejectWith = ''
  /** A cursor that is more than this many revs behind gets a reset instead of a replay. */
  maxReplay = 10_000
  #ids = 0
  now: () => number = () => Date.now()

  constructor(edges = ['http://edge-1', 'http://edge-2']) {
    this.edges = edges
    for (const e of edges) this.networks.set(e, { down: false, hangs: false, ms: 1 })
  }

  network(edge: string): Network {
    const w = this.networks.get(edge)
    if (!w) throw new Error(`unknown edge ${edge}`)
    return w
  }

  user(id: string, name: string, displayName = ''): string {
    this.users.set(id, { id, name, display_name: displayName })
    return id
  }

  signIn(userId: string, id = `S-${userId}`): WireSession {
    const u = this.users.get(userId)
    if (!u) throw new Error(`unknown user ${userId}`)
    const ts = this.#ts()
    const s: WireSession = {
      id,
      workspace: { id: 'W1', slug: 'acme', name: 'Acme' },
      user: u,
      device: 'a browser',
      created_ts: ts,
      seen_ts: ts,
    }
    this.sessions.set(id, s)
    return s
  }

  signOut(id: string): void {
    this.sessions.delete(id)
    for (const s of [...this.sockets]) if (s.session === id) s.refuse('unauthentic', 'you were signed out')
  }

  channel(id: string, name: string, members: readonly string[], isPrivate = false): string {
    const info = { id, name, topic: '', private: isPrivate, created_ts: this.#ts() }
    const room: Room = {
      info,
      members: new Set(),
      log: [],
      messages: [],
      replies: new Map(),
      read: new Map(),
      joined: new Map(),
      keys: new Map(),
    }
    this.rooms.set(id, room)
    this.#add(id, { type: 'channel', event: 'created', channel_id: id, rev: 0 })
    for (const m of members) room.members.add(m)
    return id
  }

  join(id: string, userId: string): void {
    const room = this.#room(id)
    if (room.members.has(userId)) return
    room.members.add(userId)
    this.#add(id, { type: 'channel', event: 'member_joined', channel_id: id, rev: 0, user_ids: [userId] })
    const last = room.messages.at(-1)
    if (last) room.read.set(userId, last.message_id)
    for (const s of this.sockets) {
      if (s.userId !== userId) continue
      s.cursors.set(id, room.log.length)
      s.emit({ type: 'channel', event: 'gained', channel_id: id, urev: ++s.urev, channel: this.#show(room, userId) })
    }
  }

  leave(id: string, userId: string): void {
    const room = this.#room(id)
    this.#add(id, { type: 'channel', event: 'member_left', channel_id: id, rev: 0, user_ids: [userId] })
    room.members.delete(userId)
    for (const s of this.sockets) {
      if (s.userId !== userId) continue
      s.cursors.delete(id)
      s.emit({ type: 'channel', event: 'lost', channel_id: id, urev: ++s.urev })
    }
  }

  /** Posts a message and delivers it to subscribers. A repeated key returns the original message. */
  post(channelId: string, userId: string, text: string, root = '', key = ''): WireMessage {
    const room = this.#room(channelId)
    const done = key && room.keys.get(`${userId}/${key}`)
    if (done) return done
    const run = root ? (room.replies.get(root) ?? []) : room.messages
    const m: WireMessage = {
      message_id: `M${String(++this.#ids).padStart(9, '0')}`,
      channel_id: channelId,
      seq: run.length + 1,
      ts: this.#ts(),
      user_id: userId,
      text,
      thread_root: root || null,
      reply_count: 0,
      last_reply_ts: null,
      client_msg_id: key || `edge-${this.#ids}`,
    }
    run.push(m)
    if (root) {
      room.replies.set(root, run)
      const r = room.messages.find((x) => x.message_id === root)
      if (r) Object.assign(r, { reply_count: run.length, last_reply_ts: m.ts })
    }
    if (key) room.keys.set(`${userId}/${key}`, m)
    this.#add(channelId, { type: 'message', channel_id: channelId, rev: 0, message: { ...m } })
    return m
  }

  #room(id: string): Room {
    const r = this.rooms.get(id)
    if (!r) throw new Error(`unknown channel ${id}`)
    return r
  }

  #ts(): string {
    return new Date(this.now()).toISOString().replace('Z', '000Z')
  }

  #add(id: string, c: Change & { rev: number }): void {
    const room = this.#room(id)
    c.rev = room.log.length + 1
    room.log.push(c)
    for (const s of this.sockets) s.follow(id)
  }

  state(id: string, userId: string): WireReadState {
    const room = this.#room(id)
    const last = room.read.get(userId) ?? ''
    const name = this.users.get(userId)?.name ?? ''
    const since = room.messages.slice(room.joined.get(userId) ?? 0)
    const others = since.filter((m) => m.user_id !== userId && m.message_id > last)
    return {
      channel_id: id,
      unread_count: others.length,
      mention_count: others.filter((m) => m.text.includes(`@${name}`)).length,
      last_read_message_id: last || null,
    }
  }

  mark(id: string, userId: string, messageId: string): void {
    const room = this.#room(id)
    const isReply = !room.messages.some((m) => m.message_id === messageId)
    if (!isReply && messageId > (room.read.get(userId) ?? '')) room.read.set(userId, messageId)
    for (const s of this.sockets) if (s.userId === userId) s.emit({ type: 'read_state', ...this.state(id, userId) })
  }

  #show(room: Room, userId: string): WireChannel {
    return { ...room.info, is_member: room.members.has(userId), member_count: room.members.size }
  }

  /** Closes all sockets, or those of one edge, as a process crash would. Both sides see the close. */
  cut(edge = ''): void {
    for (const s of [...this.sockets]) if (!edge || s.edge === edge) s.end()
  }

  /** Returns a transport that connects a page to this server. */
  transport(origin = this.edges[0] ?? ''): Transport {
    return {
      origin,
      socket: (url) => new Socket(this, url) as unknown as WebSocket,
      fetch: (input, init) => this.#fetch(String(input), init),
    }
  }

  async #fetch(url: string, init?: RequestInit): Promise<Response> {
    const u = new URL(url)
    const network = this.network(u.origin)
    await new Promise((resolve) => setTimeout(resolve, network.ms))
    if (network.hangs) {
      return new Promise((_, reject) => init?.signal?.addEventListener('abort', () => reject(new Error('aborted'))))
    }
    if (network.down) throw new TypeError('Failed to fetch')
    this.requests.push(`${init?.method ?? 'GET'} ${u.pathname}${u.search}`)
    const response = this.#handle(
      init?.method ?? 'GET',
      u,
      new Headers(init?.headers),
      JSON.parse(String(init?.body ?? '{}')),
    )
    const status = 'kind' in response ? (statuses[response.kind as string] ?? 400) : 200
    return new Response(JSON.stringify(response), { status })
  }

  #handle(method: string, u: URL, headers: Headers, body: Record<string, unknown>): object {
    const q = u.searchParams
    const parts = u.pathname.split('/').slice(3).map(decodeURIComponent)
    const [what, id = '', part, messageId = '', replies] = parts
    if (what === 'edges') return { edges: this.edges.map((url, n) => ({ id: `edge-${n}`, region: 'eu', url })) }
    const session = headers.get('Parley-Session') ?? headers.get('Authorization')?.replace('Bearer key-', '')
    if (what === 'sessions' && method === 'GET') return { sessions: [...this.sessions.values()] }
    if (what === 'links')
      return { workspace: { id: 'W1', name: 'Acme' }, user: this.users.get(String(body.link)), expires_ts: this.#ts() }
    if (what === 'sessions' && !id) return this.signIn(String(body.link))
    const userId = this.sessions.get(session ?? '')?.user.id
    if (!userId) return { kind: 'unauthentic', detail: 'session expired' }
    if (what === 'sessions' && method === 'DELETE') return (this.signOut(id), {})
    if (what === 'sessions') return { key: `key-${id}`, expires_ts: new Date(this.now() + 3_600_000).toISOString() }
    if (what === 'tickets') return { ticket: session }
    if (what === 'unread') return { channels: this.#mine(userId).map((r) => this.state(r.info.id, userId)) }
    if (what === 'users') return this.#listUsers(id, q)
    if (what === 'search') return this.#search(userId, q.get('q') ?? '')
    if (what !== 'channels') return { kind: 'not_found', detail: u.pathname }
    if (!id) return this.#channels(method, userId, q, body)
    const room = this.rooms.get(id)
    if (!room || (room.info.private && !room.members.has(userId)))
      return { kind: 'not_found', detail: 'channel not found' }
    if (!part) return this.#show(room, userId)
    if (part === 'join') return (this.join(id, userId), { rev: 1 })
    if (part === 'leave') return (this.leave(id, userId), { rev: 1 })
    if (part === 'members') return { user_ids: [...room.members] }
    if (!messageId) return page(room.messages, q)
    if (replies) return page(room.replies.get(messageId) ?? [], new URLSearchParams([['after', '0'], ...q]))
    return room.messages.find((m) => m.message_id === messageId) ?? { kind: 'not_found', detail: 'message not found' }
  }

  #mine(userId: string): Room[] {
    return [...this.rooms.values()].filter((r) => r.members.has(userId))
  }

  #listUsers(id: string, q: URLSearchParams): object {
    if (id) return {}
    const ids = this.old ? undefined : q.get('ids')?.split(',')
    const want = q.get('q') ?? ''
    const all = [...this.users.values()].filter((u) => (ids ? ids.includes(u.id) : u.name.startsWith(want)))
    return { users: all.slice(0, Number(q.get('limit') ?? 200)) }
  }

  #channels(method: string, userId: string, q: URLSearchParams, body: Record<string, unknown>): object {
    if (method === 'POST') {
      const id = this.channel(`C${++this.#ids}`, String(body.name), [], body.private === true)
      this.join(id, userId)
      return this.#show(this.#room(id), userId)
    }
    const all = [...this.rooms.values()].filter(
      (r) => r.members.has(userId) || (!r.info.private && (this.old || !q.has('mine'))),
    )
    return { channels: all.filter((r) => r.info.name.includes(q.get('q') ?? '')).map((r) => this.#show(r, userId)) }
  }

  #search(userId: string, text: string): object {
    const messages = this.#mine(userId)
      .flatMap((r) => [...r.messages, ...[...r.replies.values()].flat()])
      .filter((m) => m.text.includes(text))
      .map((m) => ({ ...m, highlights: [{ start: m.text.indexOf(text), end: m.text.indexOf(text) + text.length }] }))
    return { messages: messages.reverse().slice(0, 20), has_more: false }
  }
}

const statuses: Record<string, number> = { unauthentic: 401, denied: 403, not_found: 404, conflict: 409 }

/** Returns a history page in API order: newest first, or oldest first with `after`. */
function page(all: readonly WireMessage[], q: URLSearchParams): WirePage {
  const limit = Number(q.get('limit') ?? 50)
  const after = q.get('after')
  const before = q.get('before')
  if (after !== null) {
    const time = after.startsWith('M') ? NaN : Date.parse(after)
    const rest = all.filter((m) => after === '0' || (time ? Date.parse(m.ts) >= time : m.message_id > after))
    return { messages: rest.slice(0, limit).map((m) => ({ ...m })), has_more: rest.length > limit }
  }
  const rest = before === null ? all : all.filter((m) => m.message_id < before)
  const messages = rest.slice(-limit).map((m) => ({ ...m }))
  return { messages: messages.reverse(), has_more: rest.length > limit }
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
  urev = 1
  /** The last rev delivered for each channel. Empty until the client resumes. */
  readonly cursors = new Map<string, number>()
  /** If true, silently drops traffic in both directions, as after a network change. */
  dead = false

  constructor(
    readonly server: Server,
    url: string,
  ) {
    const u = new URL(url.replace(/^ws/, 'http'))
    this.edge = u.origin
    this.session = u.searchParams.get('session') ?? u.searchParams.get('ticket') ?? ''
    const network = server.network(this.edge)
    if (!network.hangs) setTimeout(() => this.#open(), network.ms)
  }

  #open(): void {
    const userId = this.server.sessions.get(this.session)?.user.id
    if (this.readyState !== 0) return
    if (this.server.network(this.edge).down || !userId) return this.end()
    this.userId = userId
    this.readyState = 1
    this.server.sockets.add(this)
    this.onopen?.()
    const mine = [...this.server.rooms.values()].filter((r) => r.members.has(userId))
    const channels = mine.map((r) => ({ id: r.info.id, rev: r.log.length }))
    this.emit({ type: 'hello', workspace_id: 'W1', user_id: userId, urev: this.urev, channels })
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

  refuse(kind: string, detail: string): void {
    this.emit({ type: 'error', kind, detail })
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
      case 'ping':
        return this.emit({ type: 'pong', id })
      case 'typing_start':
        for (const s of this.server.sockets)
          if (s.userId !== this.userId) s.emit({ type: 'typing', channel_id, user_id: this.userId })
        return
      case 'mark_read':
        this.server.mark(channel_id, this.userId, f.last_read_message_id ?? '')
        return this.emit({ type: 'ack', id })
      case 'post': {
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
