import type { Transport } from '../edges'
import type { WireEdge } from '../edges'
import { defaultRules } from '../permissions'
import type { Change, Event, WireChannel, WireMessage, WirePage, WireReadState, WireSession, WireUser } from '../wire'
import { Account } from './account'
import { Amendments } from './amendments'
import type { Room } from './room'
import { Socket, type Network } from './socket'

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
  /** All messages and replies by ID. */
  readonly messages = new Map<string, WireMessage>()
  readonly amend = new Amendments(this)
  readonly #accounts = new Map<string, Account>()
  readonly sessions = new Map<string, WireSession>()
  readonly sockets = new Set<Socket>()
  /** The request log, with entries such as `GET /api/v1/…`. */
  readonly requests: string[] = []
  /** If true, posts are applied but their acks are dropped. */
  dropsAcks = false
  /** If set, posts and amendments are rejected with this error message. */
  rejectWith = ''
  /** If set, the workspace's cell refuses all requests and sockets with this reason. */
  outage = ''
  /** If set, the cell refuses requests and posts with this kind of error, and asks for a delay of five seconds. */
  busy: '' | 'exhausted' | 'unavailable' = ''
  /** The times of the refusals while `busy` was set. */
  readonly refusals: number[] = []
  /** Pages of history and pins end after this many messages, as they do when messages are large. */
  pageMax = 200
  /** A cursor that is more than this many revs behind gets a reset instead of a replay. */
  maxReplay = 10_000
  /** The timeline in the urev of a hello. Channel revs do not carry it. */
  timeline = 0
  /** The response to GET /api/v1/admin/lock. */
  lock: { locked: boolean; loss?: object } = { locked: false }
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

  account(userId: string): Account {
    const account = this.#accounts.get(userId) ?? new Account(this, userId)
    this.#accounts.set(userId, account)
    return account
  }

  emit(userId: string, e: Event): void {
    for (const s of this.sockets) if (s.userId === userId) s.emit(e)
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
    this.append(id, { type: 'channel', event: 'created', channel_id: id, rev: 0 })
    for (const m of members) room.members.add(m)
    return id
  }

  /** Creates a direct conversation that is closed for all of its members. */
  direct(id: string, user_ids: string[]): void {
    Object.assign(this.room(this.channel(id, `dm:${id}`, user_ids, true)).info, { kind: 'dm', user_ids })
    for (const user of user_ids) this.account(user).closed.add(id)
  }

  setClosed(id: string, userId: string, closed: boolean): WireChannel {
    const account = this.account(userId)
    const channel = { ...this.#show(this.room(id), userId), closed }
    if (account.closed.has(id) === closed) return channel
    account.closed[closed ? 'add' : 'delete'](id)
    for (const s of this.sockets) {
      if (s.userId !== userId) continue
      if (closed) s.cursors.delete(id)
      else s.cursors.set(id, this.room(id).log.length)
    }
    const e = { type: 'channel', channel_id: id, urev: ++account.urev } as const
    this.emit(userId, closed ? { ...e, event: 'lost', closed } : { ...e, event: 'gained', channel })
    return channel
  }

  join(id: string, userId: string): void {
    const room = this.room(id)
    if (room.members.has(userId)) return
    room.members.add(userId)
    this.append(id, { type: 'channel', event: 'member_joined', channel_id: id, rev: 0, user_ids: [userId] })
    const last = room.messages.at(-1)
    if (last) room.read.set(userId, last.message_id)
    for (const s of this.sockets) {
      if (s.userId !== userId) continue
      s.cursors.set(id, room.log.length)
      s.emit({
        type: 'channel',
        event: 'gained',
        channel_id: id,
        urev: ++this.account(userId).urev,
        channel: this.#show(room, userId),
      })
    }
  }

  leave(id: string, userId: string): void {
    const room = this.room(id)
    this.append(id, { type: 'channel', event: 'member_left', channel_id: id, rev: 0, user_ids: [userId] })
    room.members.delete(userId)
    for (const s of this.sockets) {
      if (s.userId !== userId) continue
      s.cursors.delete(id)
      s.emit({ type: 'channel', event: 'lost', channel_id: id, urev: ++this.account(userId).urev })
    }
  }

  /** Posts a message and delivers it to subscribers. A repeated key returns the original message. */
  post(
    channelId: string,
    userId: string,
    text: string,
    root = '',
    key = '',
    files?: WireMessage['files'],
  ): WireMessage {
    const room = this.room(channelId)
    const done = key && room.keys.get(`${userId}/${key}`)
    if (done) return done
    for (const user of room.info.user_ids ?? []) this.setClosed(channelId, user, false)
    const run = root ? (room.replies.get(root) ?? []) : room.messages
    const m: WireMessage = {
      message_id: `M${String(++this.#ids).padStart(9, '0')}`,
      channel_id: channelId,
      seq: run.length + 1,
      version: room.log.length + 1,
      ts: this.#ts(),
      user_id: userId,
      text,
      files,
      thread_root: root || null,
      reply_count: 0,
      last_reply_ts: null,
      client_msg_id: key || `edge-${this.#ids}`,
    }
    run.push(m)
    this.messages.set(m.message_id, m)
    if (root) {
      room.replies.set(root, run)
      const r = room.messages.find((x) => x.message_id === root)
      if (r) Object.assign(r, { reply_count: run.length, last_reply_ts: m.ts })
    }
    if (key) room.keys.set(`${userId}/${key}`, m)
    this.append(channelId, { type: 'message', channel_id: channelId, rev: 0, message: { ...m } })
    const parent = this.messages.get(root)
    if (parent) for (const user of room.members) this.account(user).onReply(parent, m)
    return m
  }

  /** Removes a channel's messages from before a time, as a retention period does. */
  expire(channelId: string, before: number): void {
    for (const m of this.room(channelId).messages) if (Date.parse(m.ts) < before) this.messages.delete(m.message_id)
    const before_ts = new Date(before).toISOString()
    this.append(channelId, { type: 'messages_expired', channel_id: channelId, rev: 0, before_ts })
  }

  room(id: string): Room {
    const r = this.rooms.get(id)
    if (!r) throw new Error(`unknown channel ${id}`)
    return r
  }

  #ts(): string {
    return new Date(this.now()).toISOString().replace('Z', '000Z')
  }

  append(id: string, c: Change & { rev: number }): void {
    const room = this.room(id)
    c.rev = room.log.length + 1
    room.log.push(c)
    for (const s of this.sockets) s.follow(id)
  }

  state(id: string, userId: string): WireReadState {
    const room = this.room(id)
    const last = room.read.get(userId) ?? ''
    const name = this.users.get(userId)?.name ?? ''
    const since = room.messages.slice(room.joined.get(userId) ?? 0)
    const others = since.filter((m) => m.user_id !== userId && !m.deleted && m.message_id > last)
    return {
      channel_id: id,
      unread_count: others.length,
      mention_count: others.filter((m) => m.text.includes(`@${name}`)).length,
      last_read_message_id: last || null,
      read_version: this.account(userId).readVersions.get(id),
    }
  }

  mark(id: string, userId: string, messageId: string): void {
    const room = this.room(id)
    const isReply = !room.messages.some((m) => m.message_id === messageId)
    if (!isReply && messageId > (room.read.get(userId) ?? '')) room.read.set(userId, messageId)
    this.emit(userId, { type: 'read_state', ...this.state(id, userId) })
  }

  #show(room: Room, userId: string): WireChannel {
    return {
      ...room.info,
      is_member: room.members.has(userId),
      member_count: room.members.size,
      closed: this.account(userId).closed.has(room.info.id),
    }
  }

  /** Closes all sockets, or those of one edge, as a process crash would. Both sides see the close. */
  cut(edge = ''): void {
    for (const s of [...this.sockets]) if (!edge || s.edge === edge) s.end()
  }

  /** Returns a transport that connects a page to this server. */
  /** The region of each machine URL. If there are any, the first edge is the cluster's URL, which leads to the second. */
  regions: string[] = []

  machineAt(edge: string): string {
    return `edge-${Math.max(this.edges.indexOf(edge), this.regions.length > 0 ? 1 : 0)}`
  }

  #listEdges(): WireEdge[] {
    const [url = '', ...machines] = this.edges
    if (this.regions.length === 0) return this.edges.map((url) => ({ id: this.machineAt(url), region: 'eu', url }))
    return machines.map((own, n) => ({ id: this.machineAt(own), region: this.regions[n] ?? '', url, machine_url: own }))
  }

  transport(origin = this.edges[0] ?? ''): Transport {
    return {
      origin,
      socket: (url, protocols) => new Socket(this, url, protocols) as unknown as WebSocket,
      fetch: (input, init) => this.#fetch(String(input), init),
    }
  }

  async #fetch(url: string, init?: RequestInit): Promise<Response> {
    const u = new URL(url)
    const network = this.network(u.origin)
    await new Promise((resolve) => setTimeout(resolve, network.ms))
    if (network.hangs || (network.deadPool && network.deadPool === init?.credentials)) {
      return new Promise((_, reject) => init?.signal?.addEventListener('abort', () => reject(new Error('aborted'))))
    }
    if (network.down) throw new TypeError('Failed to fetch')
    this.requests.push(`${init?.method ?? 'GET'} ${u.pathname}${u.search}`)
    if (this.outage) return new Response(JSON.stringify({ kind: 'unavailable', detail: this.outage }), { status: 503 })
    if (this.busy) {
      this.refusals.push(Date.now())
      const refusal = { status: this.busy === 'exhausted' ? 429 : 503, headers: { 'Retry-After': '5' } }
      return new Response(JSON.stringify({ kind: this.busy, detail: 'the workspace is busy' }), refusal)
    }
    const response = this.#handle(
      init?.method ?? 'GET',
      u,
      new Headers(init?.headers),
      JSON.parse(String(init?.body ?? '{}')),
    )
    const status = 'detail' in response && 'kind' in response ? (statuses[response.kind as string] ?? 400) : 200
    const json = JSON.stringify(response)
    if (network.responseMs) await new Promise((resolve) => setTimeout(resolve, network.responseMs))
    return new Response(json, { status })
  }

  #handle(method: string, u: URL, headers: Headers, body: Record<string, unknown>): object {
    const q = u.searchParams
    if (/\/(messages|replies|threads)$/.test(u.pathname))
      q.set('limit', String(Math.min(Number(q.get('limit') ?? 50), this.pageMax)))
    const parts = u.pathname.split('/').slice(3).map(decodeURIComponent)
    const [what, id = '', part, messageId = '', replies] = parts
    if (what === 'edges') return { edges: this.#listEdges() }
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
    const personal = this.account(userId).handle(method, parts, body, q)
    if (personal) return personal
    if (what === 'admin' && id === 'lock') return Object.assign(this.lock, method === 'DELETE' && { locked: false })
    if (what === 'dms') return this.#directs(userId, body.user_ids as string[] | undefined)
    if (what === 'unread')
      return { channels: this.channelsOf(userId, q.get('closed') === 'true').map((r) => this.state(r.info.id, userId)) }
    if (what === 'users') return this.#listUsers(id, q)
    if (what === 'apps') return { apps: [] }
    if (what === 'permissions') return defaultRules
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
    if (part === 'close') return this.setClosed(id, userId, true)
    if (part === 'pins') return this.#pins(room, Number(q.get('after')))
    // A deleted message keeps its files here, because the server removes them in the background.
    if (part === 'files') return { files: room.messages.flatMap((m) => m.files?.map((f) => ({ ...m, ...f })) ?? []) }
    if (!messageId && method === 'POST') return this.#postFiles(id, userId, body)
    if (part === 'thread_participants') return this.#participants(room, q.get('ids')?.split(',') ?? [])
    if (!messageId)
      return page(
        room.messages.filter((m) => this.messages.has(m.message_id)),
        q,
      )
    const m = this.messages.get(messageId)
    if (!m) return { kind: 'not_found', detail: 'message not found' }
    if (method === 'GET')
      return replies ? page(room.replies.get(messageId) ?? [], new URLSearchParams([...q, ['after', '0']])) : m
    if (this.rejectWith) return { kind: 'invalid', detail: this.rejectWith }
    return this.amend.handle(method, m, parts.slice(4), userId, body)
  }

  #participants(room: Room, roots: string[]): object {
    const authors = (root: string) => (room.replies.get(root) ?? []).flatMap((m) => (m.deleted ? [] : m.user_id))
    return { user_ids: Object.fromEntries(roots.map((id) => [id, [...new Set(authors(id).reverse())].slice(0, 5)])) }
  }

  #pins(room: Room, from: number): object {
    const [pins, to] = [room.messages.filter((m) => m.pinned_by), from + this.pageMax]
    return {
      messages: pins.slice(from, to),
      has_more: to < pins.length,
      next: to < pins.length ? String(to) : undefined,
    }
  }

  #postFiles(channelId: string, userId: string, body: Record<string, unknown>): object {
    const files = (body.file_ids as string[] | undefined)?.map((id) => ({ id, name: id, type: 'text/plain', size: 1 }))
    const m = this.post(channelId, userId, String(body.text), '', String(body.client_msg_id), files)
    return { ...m, rev: m.version }
  }

  channelsOf(userId: string, closed = false): Room[] {
    return [...this.rooms.values()].filter(
      (r) => r.members.has(userId) && this.account(userId).closed.has(r.info.id) === closed,
    )
  }

  /** Lists the open conversations, or opens an existing one. */
  #directs(userId: string, others?: string[]): object {
    if (!others)
      return {
        channels: this.channelsOf(userId)
          .filter((r) => r.info.kind)
          .map((r) => this.#show(r, userId)),
      }
    const room = [...this.rooms.values()].find((r) => String(r.info.user_ids) === String([userId, ...others].sort()))
    return this.setClosed(room?.info.id ?? '', userId, false)
  }

  #listUsers(id: string, q: URLSearchParams): object {
    if (id) return {}
    const names = q.get('names')?.toLowerCase().split(',')
    if (names) return { users: [...this.users.values()].filter((u) => names.includes(u.name)) }
    const ids = q.get('ids')?.split(',')
    const want = q.get('q') ?? ''
    const all = [...this.users.values()].filter((u) => (ids ? ids.includes(u.id) : u.name.startsWith(want)))
    return { users: all.slice(0, Number(q.get('limit') ?? 200)) }
  }

  #channels(method: string, userId: string, q: URLSearchParams, body: Record<string, unknown>): object {
    if (method === 'POST') {
      const id = this.channel(`C${++this.#ids}`, String(body.name), [], body.private === true)
      this.join(id, userId)
      return this.#show(this.room(id), userId)
    }
    const all = [...this.rooms.values()].filter((r) => r.members.has(userId) || (!r.info.private && !q.has('mine')))
    return {
      channels: all
        .filter((r) => !r.info.kind && r.info.name.includes(q.get('q') ?? ''))
        .map((r) => this.#show(r, userId)),
    }
  }

  #search(userId: string, text: string): object {
    if (text.startsWith('from:')) return { kind: 'invalid', field: 'q', detail: 'q: unknown user' }
    const messages = this.channelsOf(userId)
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
