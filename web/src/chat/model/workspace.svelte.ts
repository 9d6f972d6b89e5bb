import { untrack } from 'svelte'
import type { Api } from './api'
import { MessageCache } from './cache'
import { parseBody, mentionsUser } from './body'
import { Channels, type ChannelModel } from './channel.svelte'
import { Drafts } from './drafts'
import type { Store } from './store'
import { MessageModel, type MessageContext } from './message.svelte'
import { ReadState } from './readstate'
import { Outbox, type Lock } from './outbox.svelte'
import { UserCache, type UserModel } from './users.svelte'
import { Timelines } from './timelines.svelte'
import { fold } from './spans'
import { Stream, type Listener } from './stream'
import { Threads } from './threads'
import type { TimelineModel } from './timeline.svelte'
import type * as T from './types'
import { userCursor, type Change, type Hello, type WireChannel, type WireMessage } from './wire'
import type { WirePage, WireSearch, WireSession, WireUser } from './wire'

/** Shorter disconnects are not shown to the user. Messages are queued and sent after reconnecting. */
const disconnectGraceMs = 3_000
/** The maximum number of changes to replay per channel and in total. Channels over a limit are reloaded when opened. */
const maxReplayPerChannel = 500
const maxReplayTotal = 5_000
/** Messages older than this do not trigger notifications. */
const maxNotificationAgeMs = 60_000
const findTimeoutMs = 250
/** How often to check whether the failover key needs renewal. */
const keyCheckIntervalMs = 5 * 60_000

/** Messaging and locking between the tabs of one browser. */
export interface Tabs {
  broadcast(message: string): void
  lock: Lock
  close(): void
}

export interface SessionInfo {
  session: string
  workspace: { id: string; slug: string; name: string }
  user: { id: string; name: string; display_name: string }
}

/** The client-side state of one user's session in a workspace. */
export class WorkspaceModel implements T.Workspace, MessageContext, Listener {
  readonly userCache: UserCache
  readonly me: UserModel
  readonly channelList: Channels
  readonly #stream: Stream
  readonly #cache: MessageCache
  readonly #outbox: Outbox
  readonly #drafts: Drafts
  readonly #threads: Threads
  readonly #timelines: Timelines
  readonly #readState: ReadState
  #status = $state<T.Status>('starting')
  #disconnectTimer?: ReturnType<typeof setTimeout>
  #keyTimer?: ReturnType<typeof setInterval>
  #notices = new Set<(n: T.Notice) => void>()
  /** Maps the IDs of replies in search results to their thread roots. */
  #rootOf = new Map<string, string>()

  readonly unread = $derived.by(() => this.channels.reduce((n, c) => n + (c.muted ? 0 : c.unread), 0))
  readonly mentions = $derived.by(() => this.channels.reduce((n, c) => n + (c.muted ? 0 : c.mentions), 0))

  constructor(
    readonly sessionInfo: SessionInfo,
    readonly api: Api,
    readonly store: Store,
    readonly tabs: Tabs,
  ) {
    this.userCache = new UserCache(api, store)
    this.me = this.userCache.update([sessionInfo.user], false)[0] as UserModel
    this.channelList = new Channels(api, store)
    this.#threads = new Threads(store)
    this.#cache = new MessageCache(store)
    this.#stream = new Stream(api, this)
    this.#readState = new ReadState(api, this.#stream, this.channelList, this.#threads, () => this.#timelines)
    this.#outbox = new Outbox(this, store, this.#stream, tabs.lock, () => tabs.broadcast('outbox'))
    this.#drafts = new Drafts(draftsOf(sessionInfo), (place, text) => this.#onRemoteDraft(place, text))
    this.#timelines = new Timelines({
      context: this,
      api,
      stream: this.#stream,
      cache: this.#cache,
      outbox: this.#outbox,
      drafts: this.#drafts,
      mark: (t, id) => this.#readState.mark(t, id),
      countsReady: (c) => {
        const countsReady = this.#readState.countsReady()
        if (c.info) return countsReady
        // Ignore errors here. If the channel is missing, loading its messages reports that.
        return Promise.allSettled([countsReady, this.channelList.getOrFetch(c.id)]).then(() => undefined)
      },
    })
  }

  get id() {
    return idOf(this.sessionInfo)
  }
  get slug() {
    return this.sessionInfo.workspace.slug
  }
  get name() {
    return this.sessionInfo.workspace.name
  }
  get status() {
    return this.#status
  }
  get channels(): readonly ChannelModel[] {
    return this.channelList.mine
  }
  get unsent(): readonly T.Message[] {
    return this.#outbox.items
  }

  get online(): readonly UserModel[] {
    return this.userCache.online.filter((p) => p !== this.me).slice(0, 30)
  }

  /** Loads cached data, then connects. */
  async start(): Promise<void> {
    await Promise.all([this.channelList.open(), this.#threads.open(), this.#cache.open()])
    for (const c of this.channels) c.hasDraft = this.#drafts.get(c.id).trim() !== ''
    // If the cache is empty, fetch the channel list without waiting for the socket.
    if (this.channels.length > 0) this.#status = 'online'
    else void this.channelList.load().catch(() => undefined)
    void this.#readState.countsReady()
    await this.#outbox.load()
    this.setConnected(false)
    this.#keyTimer = setInterval(() => void this.api.renewKey().catch(() => undefined), keyCheckIntervalMs)
    this.#stream.start()
  }

  /** Stops the stream and timers and flushes the cache. Stored data is kept. */
  async stop(): Promise<void> {
    clearTimeout(this.#disconnectTimer)
    clearInterval(this.#keyTimer)
    this.#stream.stop()
    this.#readState.stop()
    this.#drafts.close()
    await Promise.all([this.channelList.save(), this.#threads.save(), this.#cache.flush()])
    this.tabs.close()
    this.store.close()
  }

  clearDrafts(): void {
    this.#drafts.clear()
  }

  /** Probes the connection after system sleep or when the page becomes visible. */
  wake(): void {
    this.#stream.wake()
  }

  set active(active: boolean) {
    this.#stream.active = active
  }

  /** Handles another tab's notification that shared state has changed. */
  onTabMessage(message: string): void {
    if (message === 'outbox') void this.#outbox.load()
  }

  #onRemoteDraft(place: string, text: string): void {
    const [channelId = '', rootId] = place.split('/')
    this.#timelines.get(channelId, rootId)?.applyRemoteDraft(text)
    const c = this.channelList.get(channelId)
    if (c && !rootId) c.hasDraft = text.trim() !== ''
  }

  // Stream event handlers.

  hello(hello: Hello): Map<string, number> {
    const cursors = new Map([[userCursor, hello.urev]])
    let sum = 0
    // Spend the replay budget on cached channels first, because only they can end up with a gap.
    const kept = (id: string) => (this.#cache.revs.has(id) ? 0 : 1)
    for (const { id, rev } of [...hello.channels].sort((a, b) => kept(a.id) - kept(b.id))) {
      const at = this.#cache.revs.get(id) ?? this.#stream.rev(id)
      const behind = at === undefined ? 0 : rev - at
      if (at !== undefined && behind >= 0 && behind <= maxReplayPerChannel && sum + behind <= maxReplayTotal) {
        sum += behind
        cursors.set(id, at)
        continue
      }
      cursors.set(id, rev)
      if (at !== undefined) this.#invalidate(id)
    }
    void this.channelList.setMemberships(new Set(hello.channels.map((c) => c.id))).catch(() => undefined)
    return cursors
  }

  /** Evicts and reloads a channel whose missed changes will not be replayed. */
  #invalidate(channelId: string): void {
    this.#cache.drop(channelId)
    this.#outbox.dropAcked(channelId)
    // Reload after the stream has set the new cursors, so that the pages are cached at those revs.
    queueMicrotask(() => {
      for (const t of this.#timelines.of(channelId)) void t.fillGap()
    })
  }

  setConnected(live: boolean): void {
    if (!live) {
      this.#disconnectTimer ??= setTimeout(() => {
        this.#status = navigator.onLine ? 'reconnecting' : 'offline'
      }, disconnectGraceMs)
      return
    }
    clearTimeout(this.#disconnectTimer)
    this.#disconnectTimer = undefined
    this.#status = 'online'
    void this.#outbox.drain()
    this.#readState.resend()
    this.userCache.retry()
    void this.api.renewKey().catch(() => undefined)
    for (const t of this.#timelines.all) if (t.problem) void t.reload()
  }

  onSessionEnded(): void {
    clearTimeout(this.#disconnectTimer)
    clearInterval(this.#keyTimer)
    this.#stream.stop()
    this.#status = 'signedout'
  }

  change(e: Change, replayed: boolean): void {
    switch (e.type) {
      case 'message':
        return this.#message(e.message, e.rev, replayed)
      case 'read_state':
        return this.#readState.apply(e)
      case 'typing':
        return this.#timelines.onTyping(e.channel_id, e.user_id)
      case 'presence':
        return this.userCache.presence(e.status, e.user_id)
      case 'reset':
        return this.#invalidate(e.channel_id)
      case 'channel':
        return this.#membership(e)
    }
  }

  #message(m: WireMessage, rev: number, replayed: boolean): void {
    this.#cache.recordChange(m.channel_id, rev, m)
    const own = m.user_id === this.me.id
    if (m.thread_root) this.#replied(m, own, replayed)
    this.#timelines.onMessage(m)
    const c = this.channelList.get(m.channel_id)
    if (!c) return
    const time = Date.parse(m.ts)
    if (!m.thread_root) c.lastActivity = Math.max(c.lastActivity, time)
    if (own || m.imported) return this.channelList.markDirty(c)
    const mention = mentionsUser(m.text, this.me.id, this.userCache.resolveUser)
    // Do not count replayed messages, because the server sends totals after catch-up.
    if (!replayed) this.#readState.onMessage(m, c, mention)
    else this.channelList.markDirty(c)
    if (mention) void this.#notify('mention', m, c)
  }

  #replied(m: WireMessage, own: boolean, replayed: boolean): void {
    const root = m.thread_root ?? ''
    const room = this.#timelines.get(m.channel_id)
    const mine = room?.sent.find((r) => r.id === root)?.mine
    this.#threads.replied(root, m.seq, own, mine ?? false)
    if (own || replayed) return
    const c = this.channelList.get(m.channel_id)
    if (!c || mentionsUser(m.text, this.me.id, this.userCache.resolveUser)) return
    if (this.#threads.isMine(root)) void this.#notify('reply', m, c)
  }

  async #notify(kind: T.Notice['kind'], m: WireMessage, channel: ChannelModel): Promise<void> {
    if (channel.muted || Date.now() - Date.parse(m.ts) > maxNotificationAgeMs) return
    await this.userCache.getOrFetch(m.user_id)
    const message = new MessageModel(this, m)
    for (const listener of this.#notices) listener({ kind, message, channel })
  }

  #membership(e: Change & { type: 'channel' }): void {
    const c = this.channelList.get(e.channel_id)
    const count = e.user_ids?.length ?? 0
    switch (e.event) {
      case 'gained':
        void this.channelList.gained(e.channel_id, e.channel).catch(() => undefined)
        return
      case 'lost':
      case 'deleted':
        this.#cache.drop(e.channel_id)
        return this.channelList.lost(e.channel_id)
      case 'member_joined':
      case 'member_left':
        if (e.rev) this.#cache.recordChange(e.channel_id, e.rev)
        if (!c) return
        c.memberCount += e.event === 'member_joined' ? count : -count
        break
      default:
        if (e.rev) this.#cache.recordChange(e.channel_id, e.rev)
        return
    }
    this.channelList.markDirty(c)
  }

  repliesRead(rootId: string, count: number): number {
    return this.#threads.read(rootId, count)
  }

  // Methods called by the UI.

  channel(id: string): ChannelModel | undefined {
    return this.channelList.get(id)
  }

  user(id: string): T.User {
    return this.userCache.get(id)
  }

  open(channelId: string): TimelineModel {
    return this.#openTimeline(channelId, '')
  }

  thread(channelId: string, rootId: string): TimelineModel {
    return this.#openTimeline(channelId, rootId)
  }

  /** Opens a timeline. It runs untracked so that components can call it inside a `$derived`. */
  #openTimeline(channelId: string, rootId: string): TimelineModel {
    return untrack(() => {
      const t = this.#timelines.getOrCreate(this.channelList.getOrPlaceholder(channelId), rootId)
      void t.open()
      if (rootId) void this.#timelines.loadRoot(channelId, rootId).catch(() => undefined)
      return t
    })
  }

  async jump(channelId: string, place: T.JumpTarget): Promise<T.JumpResult> {
    const channel = await this.channelList.getOrFetch(channelId)
    const room = this.#timelines.getOrCreate(channel)
    if ('unread' in place) {
      await room.open()
      return { room, messageId: room.firstUnread || (room.sent.at(-1)?.id ?? '') }
    }
    if ('date' in place) {
      const time = typeof place.date === 'number' ? new Date(place.date) : new Date(`${place.date}T00:00:00`)
      const messageId = await this.#since(channelId, time)
      await (messageId ? room.around(messageId) : room.toEnd())
      return { room, messageId: messageId || (room.sent.at(-1)?.id ?? '') }
    }
    const rootId = place.threadRoot ?? this.#rootOf.get(place.messageId)
    const messageId = rootId ?? place.messageId
    if (!room.sent.some((m) => m.id === messageId)) await room.around(messageId)
    if (!rootId) return { room, messageId }
    const thread = this.#timelines.getOrCreate(channel, rootId)
    if (!thread.sent.some((m) => m.id === place.messageId)) await thread.around(place.messageId)
    return { room, messageId, thread: { rootId, replyId: place.messageId } }
  }

  /** Returns the ID of a channel's first message since the given time, or ''. */
  async #since(channelId: string, time: Date): Promise<string> {
    const page = await this.api.get<WirePage>(`${path(channelId)}/messages`, { after: time.toISOString(), limit: 1 })
    return page.messages[0]?.message_id ?? ''
  }

  async search(q: string, options: T.SearchOptions = {}): Promise<T.SearchPage> {
    const query = { q, cursor: options.cursor, sort: options.sort, channel_id: options.channelId, limit: 20 }
    const page = await this.api.get<WireSearch>('/api/v1/search', query)
    const items = await Promise.all(
      page.messages.map(async (m): Promise<T.SearchHit> => {
        if (m.thread_root) this.#rootOf.set(m.message_id, m.thread_root)
        const channel = await this.channelList.getOrFetch(m.channel_id)
        return {
          message: new MessageModel(this, m),
          channel,
          body: parseBody(m.text, this.userCache.resolveUser, m.highlights),
        }
      }),
    )
    return {
      items,
      next: page.has_more ? page.next_cursor : undefined,
      degraded: page.degraded ?? false,
      coveredFrom: page.covered_from ? Date.parse(page.covered_from) : undefined,
    }
  }

  async find(text: string, options: T.FindOptions = {}): Promise<T.Found> {
    const { limit = 10, kinds = ['channel', 'person'] } = options
    const known = (): T.Found => ({
      channels: kinds.includes('channel') ? this.channelList.find(text, limit) : [],
      users: kinds.includes('person') ? this.userCache.find(text.replace(/^@/, ''), limit) : [],
    })
    const now = known()
    const full = (n: number, kind: 'channel' | 'person') => !kinds.includes(kind) || n >= limit
    if (options.known || (full(now.channels.length, 'channel') && full(now.users.length, 'person'))) return now
    const request = Promise.allSettled([
      kinds.includes('person') && this.users({ query: text.replace(/^@/, ''), limit }),
      kinds.includes('channel') && text && this.browse({ query: text.replace(/^#/, '') }),
    ])
    await Promise.race([request, new Promise((resolve) => setTimeout(resolve, findTimeoutMs))])
    return known()
  }

  async users({ query = '', cursor = '', limit = 200 } = {}): Promise<T.Page<T.User>> {
    const request = { q: query || undefined, after: cursor || undefined, limit: 200 }
    const page = await this.api.get<{ users: WireUser[]; next?: string }>('/api/v1/users', request)
    const users = this.userCache.update(page.users)
    return { items: query ? this.userCache.find(query, limit, users) : users, next: page.next }
  }

  async browse({ query = '', cursor = '' } = {}): Promise<T.Page<T.ChannelInfo>> {
    const page = await this.channelList.page({ q: query || undefined, after: cursor || undefined })
    const want = fold(query)
    return { items: this.channelList.update(page.channels).filter((c) => fold(c.name).includes(want)), next: page.next }
  }

  async members(channelId: string, cursor?: string): Promise<T.Page<T.User>> {
    const page = await this.api.get<{ user_ids: string[]; next?: string }>(`${path(channelId)}/members`, {
      after: cursor,
      limit: 100,
    })
    return { items: page.user_ids.map((id) => this.userCache.get(id)), next: page.next }
  }

  async createChannel(channel: { name: string; topic?: string; private?: boolean }): Promise<T.Channel> {
    const made = await this.api.post<WireChannel>('/api/v1/channels', channel, { idempotent: false })
    return this.channelList.update([made])[0] as ChannelModel
  }

  async join(channelId: string): Promise<T.Channel> {
    await this.api.post(`${path(channelId)}/join`)
    return this.channelList.update([await this.api.get<WireChannel>(path(channelId))])[0] as ChannelModel
  }

  async leave(channelId: string, last = false): Promise<void> {
    await this.api.post(`${path(channelId)}/leave`, {}, { query: { last: last || undefined } })
    const c = this.channelList.get(channelId)
    if (c) c.isMember = false
  }

  async invite(channelId: string, userIds: readonly string[]): Promise<void> {
    await this.api.post(`${path(channelId)}/members`, { user_ids: userIds })
  }

  async remove(channelId: string, userId: string): Promise<void> {
    await this.api.call('DELETE', `${path(channelId)}/members/${encodeURIComponent(userId)}`)
  }

  mute(channelId: string, muted: boolean): void {
    const c = this.channelList.get(channelId)
    if (!c) return
    c.muted = muted
    this.channelList.markDirty(c)
  }

  async devices(): Promise<readonly T.Device[]> {
    const { sessions } = await this.api.get<{ sessions: WireSession[] }>('/api/v1/sessions', { all: 1 })
    return sessions.map((s) => ({
      id: s.id,
      name: s.device,
      here: s.id === this.sessionInfo.session,
      created: Date.parse(s.created_ts),
      seen: Date.parse(s.seen_ts),
    }))
  }

  async revokeSession(id: string): Promise<void> {
    await this.api.call('DELETE', `/api/v1/sessions/${encodeURIComponent(id)}`)
  }

  onNotice(listener: (notice: T.Notice) => void): () => void {
    this.#notices.add(listener)
    return () => void this.#notices.delete(listener)
  }
}

function path(channelId: string): string {
  return `/api/v1/channels/${encodeURIComponent(channelId)}`
}

export function idOf(f: SessionInfo): string {
  return `${f.workspace.id}.${f.user.id}`
}

export function draftsOf(f: SessionInfo): string {
  return `parley:draft:${idOf(f)}:`
}
