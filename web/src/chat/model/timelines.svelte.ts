import type { Api } from './api'
import { tailId, type MessageCache } from './cache'
import type { ChannelModel } from './channel.svelte'
import type { Drafts } from './drafts'
import { MessageModel, type MessageContext } from './message.svelte'
import type { Outbox } from './outbox.svelte'
import type { UserModel } from './users.svelte'
import type { Stream } from './stream'
import { TimelineModel, type Source, type MessageRange } from './timeline.svelte'
import type { WireMessage, WirePage } from './wire'

/** The number of timelines kept in memory, so that returning to one restores it immediately. */
const maxTimelines = 12
const typingTimeoutMs = 5_000
const typingIntervalMs = 3_000
/** The page size and page limit for threads, which the API only paginates forward. */
const repliesPage = 200
const repliesPagesMax = 50

interface Dependencies {
  context: MessageContext
  api: Api
  stream: Stream
  cache: MessageCache
  outbox: Outbox
  drafts: Drafts
  countsReady(channel: ChannelModel): Promise<void> | undefined
  /** Marks a message as read. */
  mark(t: TimelineModel, messageId: string): void
}

/** An LRU cache of open and recently opened timelines. */
export class Timelines implements Source {
  #open = new Map<string, TimelineModel>()
  #typing = $state.raw<ReadonlyMap<string, readonly UserModel[]>>(new Map())
  #typingTimers = new Map<string, ReturnType<typeof setTimeout>>()
  #typingSentAt = 0

  constructor(readonly deps: Dependencies) {}

  get(channelId: string, rootId = ''): TimelineModel | undefined {
    return this.#open.get(tailId(channelId, rootId))
  }

  /** Returns a timeline, creating it if necessary, and marks it as recently used. */
  getOrCreate(channel: ChannelModel, rootId = ''): TimelineModel {
    const id = tailId(channel.id, rootId)
    let t = this.#open.get(id)
    if (!t) {
      const rootOf = () => (rootId ? this.#root(channel.id, rootId) : undefined)
      t = new TimelineModel(this, channel, rootId, rootOf, this.deps.drafts.get(id))
    }
    const room = t
    this.#open.delete(id)
    this.#open.set(id, room)
    if (this.#open.size > maxTimelines) this.#open.delete(this.#open.keys().next().value ?? '')
    this.deps.cache.touch(channel.id)
    return room
  }

  #roots = $state.raw<ReadonlyMap<string, MessageModel>>(new Map())

  /** Returns a thread's root message, either fetched separately or from the channel's loaded window. */
  #root(channelId: string, rootId: string): MessageModel | undefined {
    return this.#roots.get(rootId) ?? this.get(channelId)?.sent.find((m) => m.id === rootId)
  }

  async loadRoot(channelId: string, rootId: string): Promise<void> {
    if (this.#root(channelId, rootId)) return
    const m = await this.deps.api.get<WireMessage>(this.#path(channelId, rootId))
    this.#roots = new Map([...[...this.#roots].slice(1 - maxTimelines), [rootId, this.model(m)]])
  }

  get all(): TimelineModel[] {
    return [...this.#open.values()]
  }

  /** Returns the timelines of a channel and its threads. */
  of(channelId: string): TimelineModel[] {
    return this.all.filter((t) => t.channel.id === channelId)
  }

  /** Handles a message from the stream. */
  onMessage(m: WireMessage): void {
    const own = this.deps.outbox.onDelivered(m)
    let made: MessageModel | undefined
    const model = () => (made ??= own ?? this.model(m))
    this.get(m.channel_id, m.thread_root ?? '')?.onMessage(m, model)
    if (m.thread_root) this.#root(m.channel_id, m.thread_root)?.replied(m.seq, Date.parse(m.ts))
    this.#clearTyping(m.channel_id, m.user_id)
  }

  /**
   * Returns a message's model. It checks the outbox first, because a sent message may arrive in a history page before
   * the stream delivers it.
   */
  model(m: WireMessage): MessageModel {
    return this.deps.outbox.onDelivered(m) ?? new MessageModel(this.deps.context, m)
  }

  pending(t: TimelineModel): readonly MessageModel[] {
    return this.deps.outbox.items.filter((m) => m.channelId === t.channel.id && m.threadRoot === t.rootId)
  }

  send(t: TimelineModel, text: string): void {
    this.deps.outbox.add(t.channel.id, t.rootId, text)
    this.#typingSentAt = 0
  }

  countsReady(t: TimelineModel): Promise<void> | undefined {
    return this.deps.countsReady(t.channel)
  }

  async tail(t: TimelineModel): Promise<MessageRange | undefined> {
    const tail = await this.deps.cache.tail(tailId(t.channel.id, t.rootId))
    return tail && { messages: tail.messages, before: !tail.whole, after: false }
  }

  #path(channelId: string, messageId = ''): string {
    return `/api/v1/channels/${encodeURIComponent(channelId)}/messages${messageId && `/${encodeURIComponent(messageId)}`}`
  }

  async load(
    t: TimelineModel,
    place: { before?: string; after?: string; around?: string },
    limit: number,
  ): Promise<MessageRange> {
    const { api, stream, cache } = this.deps
    const rev = stream.rev(t.channel.id)
    const s = t.rootId ? await this.#replies(t, place, limit) : await this.#history(api, t.channel.id, place, limit)
    const isEnd = !place.before && !place.after && !place.around
    if (isEnd && rev !== undefined && t.channel.isMember)
      cache.putPage(tailId(t.channel.id, t.rootId), [...s.messages], !s.before, rev)
    return s
  }

  async #history(
    api: Api,
    channelId: string,
    p: { before?: string; after?: string; around?: string },
    limit: number,
  ): Promise<MessageRange> {
    const path = this.#path(channelId)
    if (p.around) {
      const [older, own, newer] = await Promise.all([
        api.get<WirePage>(path, { before: p.around, limit: limit / 2 }),
        api.get<WireMessage>(this.#path(channelId, p.around)),
        api.get<WirePage>(path, { after: p.around, limit }),
      ])
      return {
        messages: [...older.messages.reverse(), own, ...newer.messages],
        before: older.has_more,
        after: newer.has_more,
      }
    }
    const page = await api.get<WirePage>(path, { before: p.before, after: p.after, limit })
    if (p.after) return { messages: page.messages, before: true, after: page.has_more }
    return { messages: page.messages.reverse(), before: page.has_more, after: p.before !== undefined }
  }

  /** Loads a range of replies. The API only paginates forward, so this scans the thread and discards earlier pages. */
  async #replies(
    t: TimelineModel,
    p: { before?: string; after?: string; around?: string },
    limit: number,
  ): Promise<MessageRange> {
    const path = `${this.#path(t.channel.id, t.rootId)}/replies`
    let run: WireMessage[] = []
    let before = p.after !== undefined
    let after: string | undefined = p.after
    let behind = 0
    for (let n = 0; n < repliesPagesMax; n++) {
      const page = await this.deps.api.get<WirePage>(path, { after, limit: p.after ? limit : repliesPage })
      run.push(...page.messages)
      after = run.at(-1)?.message_id
      const goal = p.before ?? p.around
      const at = goal ? run.findIndex((m) => m.message_id >= goal) : -1
      if (p.before && at >= 0) {
        return { messages: run.slice(Math.max(0, at - limit), at), before: before || at > limit, after: true }
      }
      if (at >= 0) behind = run.length - at
      if (!page.has_more || p.after || (at >= 0 && behind >= limit / 2)) {
        return { messages: run, before, after: page.has_more }
      }
      if (run.length > repliesPage) {
        run = run.slice(-repliesPage)
        before = true
      }
    }
    return { messages: run, before, after: true }
  }

  sendTyping(t: TimelineModel): void {
    const now = Date.now()
    if (now - this.#typingSentAt < typingIntervalMs) return
    this.#typingSentAt = now
    this.deps.stream.send({ type: 'typing_start', channel_id: t.channel.id })
  }

  typists(t: TimelineModel): readonly UserModel[] {
    return t.rootId ? [] : (this.#typing.get(t.channel.id) ?? [])
  }

  onTyping(channelId: string, userId: string): void {
    const user = this.deps.context.userCache.get(userId)
    if (user === this.deps.context.me || !this.get(channelId)) return
    const key = `${channelId}/${userId}`
    clearTimeout(this.#typingTimers.get(key))
    this.#typingTimers.set(
      key,
      setTimeout(() => this.#clearTyping(channelId, userId), typingTimeoutMs),
    )
    const existing = this.#typing.get(channelId) ?? []
    if (!existing.includes(user)) this.#typing = new Map(this.#typing).set(channelId, [...existing, user])
  }

  #clearTyping(channelId: string, userId: string): void {
    const key = `${channelId}/${userId}`
    if (!this.#typingTimers.has(key)) return
    clearTimeout(this.#typingTimers.get(key))
    this.#typingTimers.delete(key)
    const rest = (this.#typing.get(channelId) ?? []).filter((p) => p.id !== userId)
    this.#typing = new Map(this.#typing).set(channelId, rest)
  }

  mark(t: TimelineModel, messageId: string): void {
    this.deps.mark(t, messageId)
  }

  draft(t: TimelineModel, text: string): void {
    this.deps.drafts.set(tailId(t.channel.id, t.rootId), text)
    if (!t.rootId) t.channel.hasDraft = text.trim() !== ''
  }
}
