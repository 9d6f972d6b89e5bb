import type { MessageCache } from './cache'
import type { ChannelModel } from './channel.svelte'
import type { Channels } from './channels.svelte'
import { FeedModel } from './feed.svelte'
import type { MessageModel } from './message.svelte'
import type { Messages } from './messages'
import { channelPath } from './paths'
import type { Stream } from './stream'
import type { Threads } from './threads.svelte'
import type { Page, Workspace } from './types'
import type { Change, WireMessage, WireThreadState } from './wire'

interface Item {
  message: MessageModel
  channel: ChannelModel
  unread: boolean
  latest: MessageModel[]
}

/** The response of a list endpoint, which sets one of the arrays. */
interface WireList {
  messages?: WireMessage[]
  mentions?: { message: WireMessage; unread: boolean }[]
  threads?: (WireThreadState & { root: WireMessage; latest_replies?: WireMessage[] })[]
  next?: string
}

const pinListsMax = 12
const recentMentionsMax = 20
const unreadShownMax = 10
/** The server's maximum page size. Further unread threads are listed by their latest reply. */
const unreadThreadsMax = 200
/** No event reports when the server has indexed a reaction, so the list loads again after this time. */
const indexDelayMs = 2_000

const messageId = (item: Item) => item.message.id

interface Deps extends Pick<Workspace, 'api' | 'me' | 'status'> {
  readonly cache: Pick<MessageCache, 'list' | 'putSingle'>
  readonly channelList: Pick<Channels, 'attach' | 'get'>
  readonly messages: Pick<Messages, 'get' | 'load'>
  readonly stream: Pick<Stream, 'rev'>
  readonly threads: Pick<Threads, 'get' | 'apply'>
}

/** The lists of threads, mentions, saved messages, reactions, unread messages and pins. */
export class Feeds {
  readonly threads: FeedModel<Item> = new FeedModel<Item>(
    (after) => this.#threadsPage(after),
    (items) =>
      items.filter((e) => e.channel.isMember).map((e) => ({ ...e, latest: e.latest.filter((m) => !m.deleted) })),
    messageId,
  )
  readonly mentions = new FeedModel<Item>(
    (after) => this.#mentionsPage(after),
    (items) => this.#withRecent(items).filter((e) => e.channel.isMember && !e.message.deleted),
    messageId,
    { load: () => this.#cachedMentions(), isDisconnected: () => this.ws.status !== 'online' },
  )
  readonly saved = new FeedModel<Item>(
    (after) => this.#savedPage(after),
    (items) => items.filter((e) => e.message.saved && !e.message.deleted),
    messageId,
  )
  readonly reactions = new FeedModel<Item>(
    (after) => this.#page('/api/v1/reactions', after),
    (items) =>
      items.filter(
        ({ message: m, channel }) => !channel.noAccess && !m.deleted && m.reactions.some((r) => r.count > +r.mine),
      ),
    messageId,
  )
  /** The IDs of the roots that the list of threads shows first. */
  #leadingThreads = new Set<string>()
  #reactionTimer?: ReturnType<typeof setTimeout>
  readonly #unread = new Map<string, FeedModel<Item>>()
  readonly #pins = new Map<string, FeedModel<Item>>()
  /** Mentions in top-level messages from the stream. No event reports when the server has indexed them. */
  #recent = $state.raw<readonly Pick<Item, 'message' | 'channel'>[]>([])

  constructor(readonly ws: Deps) {}

  pins(channelId: string): FeedModel<Item> {
    const feed =
      this.#pins.get(channelId) ??
      new FeedModel<Item>(
        (after) => this.#page(`${channelPath(channelId)}/pins`, after),
        (items) => items.filter((e) => e.message.wire.pinned_by),
        messageId,
      )
    this.#pins.delete(channelId)
    this.#pins.set(channelId, feed)
    if (this.#pins.size > pinListsMax) this.#pins.delete(this.#pins.keys().next().value ?? '')
    return feed
  }

  unread(channelId: string): FeedModel<Item> {
    const feed =
      this.#unread.get(channelId) ??
      new FeedModel<Item>(
        // The user's own messages and deleted ones take up part of the page.
        async () => ({
          items: (await this.#page(`${channelPath(channelId)}/messages`, undefined, { limit: 3 * unreadShownMax }))
            .items,
        }),
        (items) =>
          items
            .filter((e) => e.message.incoming && !e.message.deleted)
            .sort((a, b) => b.message.seq - a.message.seq)
            .filter((e, i) => i < Math.min(e.channel.unread, unreadShownMax))
            .reverse(),
        messageId,
      )
    this.#unread.set(channelId, feed)
    return feed
  }

  /** Refreshes the feeds whose entries an event may have changed. */
  onEvent(e: Change): void {
    if (e.type === 'pin_added') this.#pins.get(e.channel_id)?.invalidate()
    if (e.type === 'message' && !e.message.thread_root) this.#unread.get(e.channel_id)?.invalidate()
    if (e.type === 'message' && e.message.thread_root && e.message.user_id === this.ws.me.id) this.threads.invalidate()
    if (e.type === 'reaction_added' && e.by !== this.ws.me.id) this.#onReaction(e.channel_id, e.message_id)
    if (e.type === 'inbox') this.saved.invalidate()
    if (e.type === 'inbox' || e.type === 'thread_state') this.threads.invalidate()
    if (e.type === 'inbox' || e.type === 'thread_state' || e.type === 'read_state') this.mentions.invalidate()
  }

  #onReaction(channelId: string, id: string): void {
    if (this.ws.messages.get(channelId, id)?.mine === false) return
    this.reactions.invalidate()
    clearTimeout(this.#reactionTimer)
    this.#reactionTimer = setTimeout(() => this.reactions.invalidate(), indexDelayMs)
  }

  onMention(message: MessageModel, channel: ChannelModel): void {
    const others = this.#recent.filter((e) => e.message !== message)
    this.#recent = [{ message, channel }, ...others].slice(0, recentMentionsMax)
    this.mentions.invalidate()
  }

  /** Refreshes all feeds, because the stream has skipped events. */
  invalidate(): void {
    this.#recent = this.#recent.filter((e) => !e.message.stale)
    for (const feed of [
      this.threads,
      this.mentions,
      this.saved,
      this.reactions,
      ...this.#pins.values(),
      ...this.#unread.values(),
    ])
      feed.invalidate()
  }

  #withRecent(items: readonly Item[]): Item[] {
    const missing = this.#recent
      .filter((e) => e.message.mentionsMe && !items.some((i) => i.message === e.message))
      .map((e) => ({ ...e, unread: e.message.id > e.channel.lastRead, latest: [] }))
    return [...missing, ...items].sort((a, b) => b.message.time - a.message.time)
  }

  /**
   * Starts the first page with the unread threads. One that the user reads keeps its place while the list is displayed.
   * The feed lists a repeated thread at its first position, with its last content.
   */
  async #threadsPage(after?: string): Promise<Page<Item>> {
    const path = '/api/v1/threads'
    const page = await this.#page(path, after)
    if (after) return page
    const unread = page.next
      ? (await this.#page(path, undefined, { unread: true, limit: unreadThreadsMax })).items
      : page.items.filter((e) => e.unread)
    const kept = this.threads.loaded.filter((e) => this.#leadingThreads.has(e.message.id) && e.message.following)
    const added = unread.filter((e) => !kept.some((k) => k.message.id === e.message.id))
    const leading = [...added, ...kept, ...unread]
    this.#leadingThreads = new Set(leading.map(messageId))
    return { items: [...leading, ...page.items], next: page.next }
  }

  async #mentionsPage(after?: string): Promise<Page<Item>> {
    const { cache, stream } = this.ws
    const page = await this.#page('/api/v1/mentions', after)
    for (const { message, channel } of after ? [] : page.items.toReversed())
      if (channel.live && !message.stale) cache.putSingle('mentions', message.wire, stream.rev(channel.id))
    return page
  }

  async #cachedMentions(): Promise<Item[]> {
    const { cache, channelList, messages, threads } = this.ws
    const cached = await messages.load(
      undefined,
      () => cache.list('mentions'),
      (list, model) => list.map(model),
    )
    return cached.flatMap((message) => {
      const [channel, thread] = [channelList.get(message.channelId), threads.get(message.threadRoot)]
      if (!channel) return []
      const unread = message.threadRoot
        ? message.seq > (thread?.last_read_seq ?? Infinity)
        : message.id > channel.lastRead
      return { message, channel, unread, latest: [] }
    })
  }

  async #savedPage(after?: string): Promise<Page<Item>> {
    const page = await this.#page('/api/v1/saved', after)
    // Deleted messages are hidden, but would count toward the server's limit.
    for (const { message } of page.items)
      if (message.deleted && message.saved) void message.save(false).catch(() => undefined)
    return page
  }

  async #page(path: string, after?: string, query: { limit?: number; unread?: true } = {}): Promise<Page<Item>> {
    const { api, messages, threads, channelList } = this.ws
    const { found, next } = await messages.load(
      undefined,
      () => api.get<WireList>(path, { after, ...query }),
      (page, model) => {
        for (const t of page.threads ?? []) if (!threads.get(t.thread_root)) threads.apply(stateOf(t))
        const entry = (m: WireMessage, unread = false, latest: WireMessage[] = []) => ({
          message: model(m),
          unread,
          latest: latest.map(model),
        })
        const found =
          page.messages?.map((m) => entry(m)) ??
          page.mentions?.map((e) => entry(e.message, e.unread)) ??
          page.threads?.map((t) => entry(t.root, t.unread_count > 0, t.latest_replies ?? []))
        return { found: found ?? [], next: page.next }
      },
    )
    return { items: await channelList.attach(found), next }
  }
}

/** Copies only the state from a list entry. Thread states are stored, so they must not hold message text. */
function stateOf(entry: WireThreadState): WireThreadState {
  const { channel_id, thread_root, following, last_read_seq, unread_count, mention_count } = entry
  return { channel_id, thread_root, following, last_read_seq, unread_count, mention_count }
}
