import { untrack } from 'svelte'
import type { Api } from './api'
import { Archive } from './archive'
import { bodyOf, calls } from './body'
import { Channels, type ChannelModel } from './channel.svelte'
import { Drafts } from './drafts'
import type { Keep } from './keep'
import { MessageModel, type Home } from './message.svelte'
import { Marks } from './marks'
import { Outbox, type Lock } from './outbox.svelte'
import { People, type PersonModel } from './people.svelte'
import { Rooms } from './rooms.svelte'
import { fold } from './spans'
import { Stream, type Listener } from './stream'
import { Threads } from './threads'
import type { TimelineModel } from './timeline.svelte'
import type * as T from './types'
import { userCursor, type Change, type Hello, type WireChannel, type WireMessage } from './wire'
import type { WirePage, WireSearch, WireSession, WireUser } from './wire'

/** Shorter disconnects are not shown to the user. Messages are queued and sent after reconnecting. */
const patienceMs = 3_000
/** The maximum number of changes to replay per channel and in total. Channels over a limit are reloaded when opened. */
const behindMax = 500
const behindSumMax = 5_000
/** Messages older than this do not trigger notifications. */
const noticeMs = 60_000
const findMs = 250
/** How often to check whether the failover key needs renewal. */
const keyEvery = 5 * 60_000

/** Messaging and locking between the tabs of one browser. */
export interface Tabs {
  say(word: string): void
  lock: Lock
  close(): void
}

export interface Facts {
  session: string
  workspace: { id: string; slug: string; name: string }
  user: { id: string; name: string; display_name: string }
}

/** The client-side state of one user's session in a workspace. */
export class WorkspaceModel implements T.Workspace, Home, Listener {
  readonly everybody: People
  readonly me: PersonModel
  readonly channelList: Channels
  readonly #stream: Stream
  readonly #archive: Archive
  readonly #outbox: Outbox
  readonly #drafts: Drafts
  readonly #threads: Threads
  readonly #rooms: Rooms
  readonly #marks: Marks
  #status = $state<T.Status>('starting')
  #patience?: ReturnType<typeof setTimeout>
  #keys?: ReturnType<typeof setInterval>
  #notices = new Set<(n: T.Notice) => void>()
  /** Maps the IDs of replies in search results to their thread roots. */
  #rootOf = new Map<string, string>()

  readonly unread = $derived.by(() => this.channels.reduce((n, c) => n + (c.muted ? 0 : c.unread), 0))
  readonly mentions = $derived.by(() => this.channels.reduce((n, c) => n + (c.muted ? 0 : c.mentions), 0))

  constructor(
    readonly facts: Facts,
    readonly api: Api,
    readonly keep: Keep,
    readonly tabs: Tabs,
  ) {
    this.everybody = new People(api, keep)
    this.me = this.everybody.learn([facts.user], false)[0] as PersonModel
    this.channelList = new Channels(api, keep)
    this.#threads = new Threads(keep)
    this.#archive = new Archive(keep)
    this.#stream = new Stream(api, this)
    this.#marks = new Marks(api, this.#stream, this.channelList, this.#threads, () => this.#rooms)
    this.#outbox = new Outbox(this, keep, this.#stream, tabs.lock, () => tabs.say('outbox'))
    this.#drafts = new Drafts(draftsOf(facts), (place, text) => this.#typedElsewhere(place, text))
    this.#rooms = new Rooms({
      home: this,
      api,
      stream: this.#stream,
      archive: this.#archive,
      outbox: this.#outbox,
      drafts: this.#drafts,
      mark: (t, id) => this.#marks.mark(t, id),
      counted: (c) => {
        const counted = this.#marks.counted()
        if (c.info) return counted
        // Ignore errors here. If the channel is missing, loading its messages reports that.
        return Promise.allSettled([counted, this.channelList.sure(c.id)]).then(() => undefined)
      },
    })
  }

  get id() {
    return idOf(this.facts)
  }
  get slug() {
    return this.facts.workspace.slug
  }
  get name() {
    return this.facts.workspace.name
  }
  get status() {
    return this.#status
  }
  get channels(): readonly ChannelModel[] {
    return this.channelList.mine
  }
  get waiting(): readonly T.Message[] {
    return this.#outbox.items
  }

  get online(): readonly PersonModel[] {
    return this.everybody.online.filter((p) => p !== this.me).slice(0, 30)
  }

  /** Loads cached data, then connects. */
  async start(): Promise<void> {
    await Promise.all([this.channelList.open(), this.#threads.open(), this.#archive.open()])
    for (const c of this.channels) c.hasDraft = this.#drafts.get(c.id).trim() !== ''
    // If the cache is empty, fetch the channel list without waiting for the socket.
    if (this.channels.length > 0) this.#status = 'online'
    else void this.channelList.load().catch(() => undefined)
    void this.#marks.counted()
    await this.#outbox.load()
    this.live(false)
    this.#keys = setInterval(() => void this.api.keep().catch(() => undefined), keyEvery)
    this.#stream.start()
  }

  /** Stops the stream and timers and flushes the cache. Stored data is kept. */
  async stop(): Promise<void> {
    clearTimeout(this.#patience)
    clearInterval(this.#keys)
    this.#stream.stop()
    this.#marks.stop()
    this.#drafts.close()
    await Promise.all([this.channelList.save(), this.#threads.save(), this.#archive.flush()])
    this.tabs.close()
    this.keep.close()
  }

  forget(): void {
    this.#drafts.forget()
  }

  /** Probes the connection after system sleep or when the page becomes visible. */
  wake(): void {
    this.#stream.wake()
  }

  set active(active: boolean) {
    this.#stream.active = active
  }

  /** Handles another tab's notification that shared state has changed. */
  heard(word: string): void {
    if (word === 'outbox') void this.#outbox.load()
  }

  #typedElsewhere(place: string, text: string): void {
    const [channelId = '', rootId] = place.split('/')
    this.#rooms.get(channelId, rootId)?.takeDraft(text)
    const c = this.channelList.get(channelId)
    if (c && !rootId) c.hasDraft = text.trim() !== ''
  }

  // Stream event handlers.

  hello(hello: Hello): Map<string, number> {
    const cursors = new Map([[userCursor, hello.urev]])
    let sum = 0
    // Spend the replay budget on cached channels first, because only they can end up with a gap.
    const kept = (id: string) => (this.#archive.revs.has(id) ? 0 : 1)
    for (const { id, rev } of [...hello.channels].sort((a, b) => kept(a.id) - kept(b.id))) {
      const at = this.#archive.revs.get(id) ?? this.#stream.rev(id)
      const behind = at === undefined ? 0 : rev - at
      if (at !== undefined && behind >= 0 && behind <= behindMax && sum + behind <= behindSumMax) {
        sum += behind
        cursors.set(id, at)
        continue
      }
      cursors.set(id, rev)
      if (at !== undefined) this.#hole(id)
    }
    void this.channelList.are(new Set(hello.channels.map((c) => c.id))).catch(() => undefined)
    return cursors
  }

  /** Evicts and reloads a channel whose missed changes will not be replayed. */
  #hole(channelId: string): void {
    this.#archive.drop(channelId)
    this.#outbox.settle(channelId)
    // Reload after the stream has set the new cursors, so that the pages are cached at those revs.
    queueMicrotask(() => {
      for (const t of this.#rooms.of(channelId)) void t.hole()
    })
  }

  live(live: boolean): void {
    if (!live) {
      this.#patience ??= setTimeout(() => {
        this.#status = navigator.onLine ? 'reconnecting' : 'offline'
      }, patienceMs)
      return
    }
    clearTimeout(this.#patience)
    this.#patience = undefined
    this.#status = 'online'
    void this.#outbox.drain()
    this.#marks.again()
    this.everybody.retry()
    void this.api.keep().catch(() => undefined)
    for (const t of this.#rooms.all) if (t.problem) void t.reload()
  }

  over(): void {
    clearTimeout(this.#patience)
    clearInterval(this.#keys)
    this.#stream.stop()
    this.#status = 'signedout'
  }

  change(e: Change, caught: boolean): void {
    switch (e.type) {
      case 'message':
        return this.#message(e.message, e.rev, caught)
      case 'read_state':
        return this.#marks.state(e)
      case 'typing':
        return this.#rooms.typed(e.channel_id, e.user_id)
      case 'presence':
        return this.everybody.presence(e.status, e.user_id)
      case 'reset':
        return this.#hole(e.channel_id)
      case 'channel':
        return this.#membership(e)
    }
  }

  #message(m: WireMessage, rev: number, caught: boolean): void {
    this.#archive.note(m.channel_id, rev, m)
    const own = m.user_id === this.me.id
    if (m.thread_root) this.#replied(m, own, caught)
    this.#rooms.came(m)
    const c = this.channelList.get(m.channel_id)
    if (!c) return
    const time = Date.parse(m.ts)
    if (!m.thread_root) c.lastActivity = Math.max(c.lastActivity, time)
    if (own || m.imported) return this.channelList.changed(c)
    const mention = calls(m.text, this.me.id, this.everybody.nameOf)
    // Do not count replayed messages, because the server sends totals after catch-up.
    if (!caught) this.#marks.came(m, c, mention)
    else this.channelList.changed(c)
    if (mention) void this.#notify('mention', m, c)
  }

  #replied(m: WireMessage, own: boolean, caught: boolean): void {
    const root = m.thread_root ?? ''
    const room = this.#rooms.get(m.channel_id)
    const mine = room?.sent.find((r) => r.id === root)?.mine
    this.#threads.replied(root, m.seq, own, mine ?? false)
    if (own || caught) return
    const c = this.channelList.get(m.channel_id)
    if (!c || calls(m.text, this.me.id, this.everybody.nameOf)) return
    if (this.#threads.isMine(root)) void this.#notify('reply', m, c)
  }

  async #notify(kind: T.Notice['kind'], m: WireMessage, channel: ChannelModel): Promise<void> {
    if (channel.muted || Date.now() - Date.parse(m.ts) > noticeMs) return
    await this.everybody.named(m.user_id)
    const message = new MessageModel(this, m)
    for (const hear of this.#notices) hear({ kind, message, channel })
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
        this.#archive.drop(e.channel_id)
        return this.channelList.lost(e.channel_id)
      case 'member_joined':
      case 'member_left':
        if (e.rev) this.#archive.note(e.channel_id, e.rev)
        if (!c) return
        c.memberCount += e.event === 'member_joined' ? count : -count
        break
      default:
        if (e.rev) this.#archive.note(e.channel_id, e.rev)
        return
    }
    this.channelList.changed(c)
  }

  repliesRead(rootId: string, count: number): number {
    return this.#threads.read(rootId, count)
  }

  // Methods called by the UI.

  channel(id: string): ChannelModel | undefined {
    return this.channelList.get(id)
  }

  person(id: string): T.Person {
    return this.everybody.get(id)
  }

  open(channelId: string): TimelineModel {
    return this.#enter(channelId, '')
  }

  thread(channelId: string, rootId: string): TimelineModel {
    return this.#enter(channelId, rootId)
  }

  /** Opens a timeline. It runs untracked so that components can call it inside a `$derived`. */
  #enter(channelId: string, rootId: string): TimelineModel {
    return untrack(() => {
      const t = this.#rooms.enter(this.channelList.expect(channelId), rootId)
      void t.enter()
      if (rootId) void this.#rooms.loadRoot(channelId, rootId).catch(() => undefined)
      return t
    })
  }

  async jump(channelId: string, place: T.Place): Promise<T.Landing> {
    const channel = await this.channelList.sure(channelId)
    const room = this.#rooms.enter(channel)
    if ('unread' in place) {
      await room.enter()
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
    const thread = this.#rooms.enter(channel, rootId)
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
        const channel = await this.channelList.sure(m.channel_id)
        return {
          message: new MessageModel(this, m),
          channel,
          body: bodyOf(m.text, this.everybody.nameOf, m.highlights),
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
      people: kinds.includes('person') ? this.everybody.find(text.replace(/^@/, ''), limit) : [],
    })
    const now = known()
    const full = (n: number, kind: 'channel' | 'person') => !kinds.includes(kind) || n >= limit
    if (options.known || (full(now.channels.length, 'channel') && full(now.people.length, 'person'))) return now
    const asked = Promise.allSettled([
      kinds.includes('person') && this.people({ query: text.replace(/^@/, ''), limit }),
      kinds.includes('channel') && text && this.browse({ query: text.replace(/^#/, '') }),
    ])
    await Promise.race([asked, new Promise((resolve) => setTimeout(resolve, findMs))])
    return known()
  }

  async people({ query = '', cursor = '', limit = 200 } = {}): Promise<T.Page<T.Person>> {
    const asked = { q: query || undefined, after: cursor || undefined, limit: 200 }
    const page = await this.api.get<{ users: WireUser[]; next?: string }>('/api/v1/users', asked)
    const people = this.everybody.learn(page.users)
    return { items: query ? this.everybody.find(query, limit, people) : people, next: page.next }
  }

  async browse({ query = '', cursor = '' } = {}): Promise<T.Page<T.ChannelInfo>> {
    const page = await this.channelList.page({ q: query || undefined, after: cursor || undefined })
    const want = fold(query)
    return { items: this.channelList.learn(page.channels).filter((c) => fold(c.name).includes(want)), next: page.next }
  }

  async members(channelId: string, cursor?: string): Promise<T.Page<T.Person>> {
    const page = await this.api.get<{ user_ids: string[]; next?: string }>(`${path(channelId)}/members`, {
      after: cursor,
      limit: 100,
    })
    return { items: page.user_ids.map((id) => this.everybody.get(id)), next: page.next }
  }

  async createChannel(channel: { name: string; topic?: string; private?: boolean }): Promise<T.Channel> {
    const made = await this.api.post<WireChannel>('/api/v1/channels', channel, { repeatable: false })
    return this.channelList.learn([made])[0] as ChannelModel
  }

  async join(channelId: string): Promise<T.Channel> {
    await this.api.post(`${path(channelId)}/join`)
    return this.channelList.learn([await this.api.get<WireChannel>(path(channelId))])[0] as ChannelModel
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
    this.channelList.changed(c)
  }

  async devices(): Promise<readonly T.Device[]> {
    const { sessions } = await this.api.get<{ sessions: WireSession[] }>('/api/v1/sessions', { all: 1 })
    return sessions.map((s) => ({
      id: s.id,
      name: s.device,
      here: s.id === this.facts.session,
      created: Date.parse(s.created_ts),
      seen: Date.parse(s.seen_ts),
    }))
  }

  async endDevice(id: string): Promise<void> {
    await this.api.call('DELETE', `/api/v1/sessions/${encodeURIComponent(id)}`)
  }

  onNotice(hear: (notice: T.Notice) => void): () => void {
    this.#notices.add(hear)
    return () => void this.#notices.delete(hear)
  }
}

function path(channelId: string): string {
  return `/api/v1/channels/${encodeURIComponent(channelId)}`
}

export function idOf(f: Facts): string {
  return `${f.workspace.id}.${f.user.id}`
}

export function draftsOf(f: Facts): string {
  return `parley:draft:${idOf(f)}:`
}
