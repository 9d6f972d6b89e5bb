import type { Api } from './api'
import { tailId, type MessageCache } from './cache'
import type { ChannelModel } from './channel.svelte'
import type { Channels } from './channels.svelte'
import type { DraftSync } from './draft-sync'
import type { Drafts } from './drafts'
import { loadHistory, loadReplies } from './history'
import type { Lookup } from './lookup'
import type { MessageModel } from './message.svelte'
import type { Messages } from './messages'
import type { Outbox } from './outbox.svelte'
import type { Stream } from './stream'
import type { Threads } from './threads.svelte'
import type { PostOptions, ScrollPosition, Workspace } from './types'
import type { Uploads } from './uploads.svelte'
import type { UserModel } from './user.svelte'
import { TimelineModel, type Source, type MessageRange, type Position } from './timeline.svelte'
import type { UserCache } from './users.svelte'

/** The number of timelines kept in memory, so that returning to one restores it immediately. */
const maxTimelines = 12
const positionsMax = 200
const typingTimeoutMs = 5_000
const typingIntervalMs = 3_000
const statusTimeoutMs = 120_000

interface Deps extends Pick<Workspace, 'id' | 'me' | 'openDirect'> {
  readonly api: Api
  readonly broadcasts: Pick<Drafts, 'get' | 'set'>
  readonly cache: Pick<MessageCache, 'find' | 'putPage' | 'putSingle' | 'tail' | 'touch'>
  readonly channelList: Pick<Channels, 'fetch'>
  readonly drafts: Pick<Drafts, 'get' | 'set'>
  readonly draftSync: Pick<DraftSync, 'onEdit'>
  readonly lookup: Pick<Lookup, 'nonMembers'>
  readonly messages: Pick<Messages, 'get' | 'fetch' | 'load'>
  readonly outbox: Pick<Outbox, 'add' | 'items'>
  readonly stream: Pick<Stream, 'rev' | 'send'>
  readonly threads: Pick<Threads, 'get' | 'lastReadSeq'>
  readonly uploads: Pick<Uploads, 'of'>
  readonly userCache: Pick<UserCache, 'get'>
  readonly readState: { countsReady(): Promise<void> | undefined; mark(t: TimelineModel, messageId: string): void }
}

/** An LRU cache of open and recently opened timelines. */
export class Timelines implements Source {
  #open = new Map<string, TimelineModel>()
  /** The scroll positions of timelines that are not in memory, because they were evicted or the page has reloaded. */
  #positions = new Map<string, ScrollPosition>()
  #typing = $state.raw<ReadonlyMap<string, readonly UserModel[]>>(new Map())
  #typingTimers = new Map<string, ReturnType<typeof setTimeout>>()
  #typingSentAt = 0
  #statuses = $state.raw<readonly { channelId: string; rootId: string; user: UserModel; text: string }[]>([])

  constructor(readonly ws: Deps) {}

  /** The positions are in sessionStorage, because each tab has its own. */
  get #positionsKey(): string {
    return `parley:positions:${this.ws.id}`
  }

  /** Restores the scroll positions from before a reload, and saves them whenever the page may be unloaded. */
  start(): void {
    try {
      this.#positions = new Map(JSON.parse(sessionStorage.getItem(this.#positionsKey) ?? '[]'))
    } catch {
      // Storage is blocked, so timelines open at their first unread message.
    }
    globalThis.addEventListener?.('pagehide', this.#savePositions)
    globalThis.document?.addEventListener('visibilitychange', this.#savePositions)
  }

  stop(): void {
    globalThis.removeEventListener?.('pagehide', this.#savePositions)
    globalThis.document?.removeEventListener('visibilitychange', this.#savePositions)
  }

  /** Deletes the scroll positions, including the saved ones. */
  clear(): void {
    this.#positions.clear()
    for (const t of this.all) t.position = undefined
    this.#savePositions()
  }

  #savePositions = (): void => {
    const open = [...this.#open].flatMap(([id, { position }]) => (position ? [[id, position]] : []))
    const all = [...this.#positions, ...open].slice(-positionsMax)
    try {
      if (all.length > 0) sessionStorage.setItem(this.#positionsKey, JSON.stringify(all))
      else sessionStorage.removeItem(this.#positionsKey)
    } catch {
      // Storage is full or blocked, so the positions stay in memory only.
    }
  }

  get(channelId: string, rootId = ''): TimelineModel | undefined {
    return this.#open.get(tailId(channelId, rootId))
  }

  /** Returns a timeline, creating it if necessary, and marks it as recently used. */
  getOrCreate(channel: ChannelModel, rootId = ''): TimelineModel {
    const id = tailId(channel.id, rootId)
    const room =
      this.#open.get(id) ?? new TimelineModel(this, channel, rootId, this.ws.drafts.get(id), this.ws.uploads.of(id))
    this.#open.delete(id)
    this.#open.set(id, room)
    room.position ??= this.#positions.get(id)
    this.#positions.delete(id)
    if (this.#open.size > maxTimelines) this.#evict(this.#open.keys().next().value ?? '')
    this.ws.cache.touch(channel.id)
    return room
  }

  #evict(id: string): void {
    const position = this.#open.get(id)?.position
    this.#open.delete(id)
    if (position) this.#positions.set(id, position)
    if (this.#positions.size > positionsMax) this.#positions.delete(this.#positions.keys().next().value ?? '')
  }

  loadRoot(t: TimelineModel): void {
    if (!t.rootId) return
    const { cache, messages, stream } = this.ws
    const { channel, rootId } = t
    const keep = (m: MessageModel) => {
      t.root = m
      if (channel.live) cache.putSingle('roots', m.wire, stream.rev(channel.id))
    }
    t.root = messages.get(channel.id, rootId)
    if (t.root && !t.root.stale && channel.live) return keep(t.root)
    void this.cachedMessage(channel.id, rootId)
      .then((m) => m ?? messages.fetch(channel.id, rootId))
      .then(keep, () => undefined)
  }

  /** Returns a message if it is cached and the local database works. */
  cachedMessage(channelId: string, id: string): Promise<MessageModel | undefined> {
    const read = () => this.ws.cache.find(channelId, id)
    return this.ws.messages.load(channelId, read, (m, model) => m && model(m)).catch(() => undefined)
  }

  lastReadReply({ rootId }: TimelineModel): { seq: number; hasUnread: boolean } {
    return { seq: this.ws.threads.lastReadSeq(rootId), hasUnread: !!this.ws.threads.get(rootId)?.unread_count }
  }

  get all(): TimelineModel[] {
    return [...this.#open.values()]
  }

  /** Returns the timelines of a channel and its threads. */
  of(channelId: string): TimelineModel[] {
    return this.all.filter((t) => t.channel.id === channelId)
  }

  /** Handles a message from the stream. */
  onMessage(m: MessageModel, replayed: boolean): void {
    this.get(m.channelId, m.threadRoot)?.onMessage(m, replayed)
    this.#clearTyping(tailId(m.channelId, m.threadRoot), m.author.id)
    if (this.#statuses.length) this.setStatus(m.channelId, m.threadRoot, m.author.id, '')
  }

  pending(t: TimelineModel): readonly MessageModel[] {
    return this.ws.outbox.items.filter((m) => m.channelId === t.channel.id && m.threadRoot === t.rootId)
  }

  send(t: TimelineModel, text: string, { broadcast = false, attach }: PostOptions): void {
    const files = attach ? this.ws.uploads.of(tailId(t.channel.id, t.rootId)).take() : undefined
    this.ws.outbox.add(t.channel.id, t.rootId, text, broadcast, files)
    this.#typingSentAt = 0
    t.nonMembers = []
    if (t.channel.direct || !text.includes('@')) return
    void this.ws.lookup.nonMembers(t.channel.id, text).then(
      (users) => (t.nonMembers = users),
      () => undefined,
    )
  }

  countsReady({ channel }: TimelineModel): Promise<void> | undefined {
    const countsReady = this.ws.readState.countsReady()
    if (channel.live) return countsReady
    // Ignore errors here, because loading the messages reports them.
    return Promise.allSettled([countsReady, this.#refreshChannel(channel)]).then(() => undefined)
  }

  /** Checks access to a channel that is not on the stream, and reopens it if it is a closed conversation. */
  async #refreshChannel(c: ChannelModel): Promise<void> {
    if (!c.direct) await this.ws.channelList.fetch(c.id)
    if (c.closed && !c.archived) await this.ws.openDirect(c.users.map((u) => u.id))
  }

  tail(t: TimelineModel): Promise<MessageRange | undefined> {
    return this.ws.messages.load(
      t.channel.id,
      () => this.ws.cache.tail(t.channel.id, t.rootId),
      (tail, model) => tail && { messages: tail.messages.map(model), before: !tail.whole, after: false },
    )
  }

  load({ channel, rootId }: TimelineModel, position: Position, limit: number): Promise<MessageRange> {
    const { api, stream, cache, messages } = this.ws
    const request = () =>
      rootId ? loadReplies(api, channel.id, rootId, position, limit) : loadHistory(api, channel.id, position, limit)
    return messages.load(channel.id, request, (range, model, posted) => {
      const page = range.messages.map(model)
      const rev = stream.rev(channel.id)
      if (!range.after && !position.after && rev !== undefined && channel.live) {
        const later = posted.filter((m) => (m.thread_root ?? '') === rootId).map(model)
        cache.putPage(
          channel.id,
          rootId,
          [...page, ...later].map((m) => m.wire),
          rev,
        )
      }
      return { ...range, messages: page }
    })
  }

  sendTyping(t: TimelineModel): void {
    const now = Date.now()
    if (now - this.#typingSentAt < typingIntervalMs) return
    this.#typingSentAt = now
    this.ws.stream.send({ type: 'typing_start', channel_id: t.channel.id, thread_root: t.rootId || undefined })
  }

  typists(t: TimelineModel): readonly UserModel[] {
    return this.#typing.get(tailId(t.channel.id, t.rootId)) ?? []
  }

  onTyping(timelineId: string, userId: string): void {
    const user = this.ws.userCache.get(userId)
    if (user === this.ws.me || !this.#open.has(timelineId)) return
    const key = `${timelineId}/${userId}`
    clearTimeout(this.#typingTimers.get(key))
    this.#typingTimers.set(
      key,
      setTimeout(() => this.#clearTyping(timelineId, userId), typingTimeoutMs),
    )
    const existing = this.#typing.get(timelineId) ?? []
    if (!existing.includes(user)) this.#typing = new Map(this.#typing).set(timelineId, [...existing, user])
  }

  #clearTyping(timelineId: string, userId: string): void {
    const key = `${timelineId}/${userId}`
    if (!this.#typingTimers.has(key)) return
    clearTimeout(this.#typingTimers.get(key))
    this.#typingTimers.delete(key)
    const rest = (this.#typing.get(timelineId) ?? []).filter((p) => p.id !== userId)
    this.#typing = new Map(this.#typing).set(timelineId, rest)
  }

  status(t: TimelineModel): string {
    const last = this.#statuses.findLast((s) => s.channelId === t.channel.id && (!t.rootId || s.rootId === t.rootId))
    return last ? `${last.user.label} ${last.text}` : ''
  }

  /** Replaces a bot's status in a thread. Empty text clears it. */
  setStatus(channelId: string, rootId: string, userId: string, text: string): void {
    const status = { channelId, rootId, user: this.ws.userCache.get(userId), text }
    const others = this.#statuses.filter((s) => s.rootId !== rootId || s.user !== status.user)
    this.#statuses = text ? [...others, status] : others
    if (text) setTimeout(() => (this.#statuses = this.#statuses.filter((s) => s !== status)), statusTimeoutMs)
  }

  mark(t: TimelineModel, messageId: string): void {
    this.ws.readState.mark(t, messageId)
  }

  draft(t: TimelineModel, text: string): void {
    this.ws.drafts.set(tailId(t.channel.id, t.rootId), text)
    this.ws.draftSync.onEdit(tailId(t.channel.id, t.rootId))
    // A command that fails can restore the draft of a timeline that has been evicted and reopened since.
    this.get(t.channel.id, t.rootId)?.applyRemoteDraft(text)
    if (!t.rootId) t.channel.hasDraft = text.trim() !== ''
  }

  broadcasts(t: TimelineModel): boolean {
    return this.ws.broadcasts.get(tailId(t.channel.id, t.rootId)) !== ''
  }

  setBroadcast(t: TimelineModel, on: boolean): void {
    this.ws.broadcasts.set(tailId(t.channel.id, t.rootId), on ? 'on' : '')
  }
}
