import { sleep } from './api'
import type { ChannelModel } from './channel.svelte'
import type { Channels } from './channels.svelte'
import type { Inbox } from './inbox.svelte'
import { Journal } from './journal'
import type { MessageModel } from './message.svelte'
import { allPages } from './pages'
import { channelPath } from './paths'
import { toApiError } from './problem'
import type { Stream } from './stream'
import type { Threads } from './threads.svelte'
import type { TimelineModel } from './timeline.svelte'
import type { Timelines } from './timelines.svelte'
import type { Workspace } from './types'
import type { WirePage, WireReadState } from './wire'

/** A server count that arrives within this time after a message may or may not include that message. */
const raceWindowMs = 2_000
const refetchDelayMs = 3_000
/** The minimum time between a channel's read marks, unless they are flushed. */
const markIntervalMs = 1_000
const recentMax = 200
const retryDelayMs = 1_000
/** The first load requests the counts if hello takes this long, or the stream's counts take this much longer. */
const helloTimeoutMs = 300
const streamCountsTimeoutMs = 500
const initialLoadTimeoutMs = 600

interface Deps extends Pick<Workspace, 'api'> {
  readonly channelList: Pick<Channels, 'mine' | 'getOrPlaceholder' | 'markDirty' | 'prefetch'>
  readonly inbox: Pick<Inbox, 'load'>
  readonly stream: Pick<Stream, 'isLive' | 'request'>
  readonly threads: Pick<Threads, 'load' | 'mark' | 'sendMark' | 'settle'>
  readonly timelines: Pick<Timelines, 'all' | 'get'>
}

/** The state of the loop that sends the read positions of a channel or thread. */
interface MarkSender {
  readonly channel: ChannelModel
  readonly rootId: string
  /** The position in the last request, until that finishes. */
  inFlightId: string
  /** Resolves when all requests so far have finished. */
  requests: Promise<unknown>
}

/**
 * Tracks read positions and unread counts. The server sends counts when the read position changes, and the client
 * counts new messages in between. If all unread messages are loaded, the client counts them directly.
 */
export class ReadState {
  readonly #senders = new Map<string, MarkSender>()
  readonly #journal = new Journal<WireReadState>()
  #check?: ReturnType<typeof setTimeout>
  #stopped = false
  /** The latest top-level messages from other users. The stream has skipped none after a channel's first one here. */
  #recent: MessageModel[] = []

  constructor(readonly ws: Deps) {}

  /** Marks a message and all earlier ones as read. */
  mark(t: Pick<TimelineModel, 'channel' | 'rootId' | 'sent' | 'atEnd'>, messageId: string): void {
    const c = t.channel
    if (!c.isMember) return
    if (t.rootId) {
      const m = t.sent.find((m) => m.id === messageId)
      if (!m || !this.ws.threads.mark(t, m.seq)) return
    } else {
      if (messageId <= c.lastRead) return
      c.lastRead = messageId
      this.count(c)
    }
    c.marks.set(t.rootId, messageId)
    this.ws.channelList.markDirty(c)
    this.#send(c, t.rootId)
  }

  /** Like `mark`, for a message whose timeline may not be loaded. The server then sends the new counts. */
  markRead(m: MessageModel): void {
    const channel = this.ws.channelList.getOrPlaceholder(m.channelId)
    this.mark({ channel, rootId: m.threadRoot, sent: [m], atEnd: false }, m.id)
  }

  /**
   * Sends a read position, one request at a time per channel or thread. The first one is sent immediately, and later
   * updates are coalesced into the next request.
   */
  #send(channel: ChannelModel, rootId: string): void {
    const key = `${channel.id}/${rootId}`
    if (this.#senders.has(key)) return
    const sender: MarkSender = { channel, rootId, inFlightId: '', requests: Promise.resolve() }
    this.#senders.set(key, sender)
    void this.#sendLoop(sender, key)
  }

  async #sendLoop(s: MarkSender, key: string): Promise<void> {
    for (let id = s.channel.marks.get(s.rootId); id && !this.#stopped; id = s.channel.marks.get(s.rootId)) {
      // A thread's mark is an HTTP request, which a closing page may cancel, so it is not delayed.
      const interval = s.rootId ? undefined : sleep(markIntervalMs)
      const retryAfterMs = await this.#sendMark(s, id)
      if (retryAfterMs && !this.ws.stream.isLive) break // resent after reconnecting
      await (retryAfterMs ? sleep(retryAfterMs) : interval)
      await s.requests // `flush` may have added one
    }
    this.#senders.delete(key)
  }

  /** Sends one read position. Returns the delay before a retry, or 0 if it needs none. */
  #sendMark(s: MarkSender, id: string): Promise<number> {
    const { channel: c, rootId } = s
    const send = async () => {
      try {
        if (rootId) await this.ws.threads.sendMark(c.id, rootId, id)
        else await this.ws.stream.request({ type: 'mark_read', channel_id: c.id, last_read_message_id: id })
      } catch (err) {
        const t = toApiError(err)
        if (t.retryable) return Math.max(t.retryAfterMs, retryDelayMs)
      } finally {
        if (s.inFlightId === id) s.inFlightId = ''
      }
      if (c.marks.get(rootId) === id) c.marks.delete(rootId)
      if (!c.marks.has(rootId)) this.ws.threads.settle(rootId)
      this.ws.channelList.markDirty(c)
      return 0
    }
    const request = send()
    s.inFlightId = id
    s.requests = s.requests.then(() => request)
    return request
  }

  /** Sends the delayed read positions now, because the user is leaving the channel or the page. */
  flush(): void {
    for (const s of this.#senders.values()) {
      const id = s.channel.marks.get(s.rootId)
      if (!s.rootId && id && id !== s.inFlightId) void this.#sendMark(s, id)
    }
  }

  /** Moves the read position of a message's channel or thread to just before it. */
  async markUnread(m: MessageModel): Promise<void> {
    const c = this.ws.channelList.getOrPlaceholder(m.channelId)
    const t = this.ws.timelines.get(c.id, m.threadRoot)
    if (t) t.keepUnread = true
    // An earlier read position must not reach the server after this request.
    c.marks.delete(m.threadRoot)
    await this.#senders.get(`${c.id}/${m.threadRoot}`)?.requests
    this.ws.threads.settle(m.threadRoot)
    try {
      await this.#request(async () => [
        await this.ws.api.post<WireReadState>(`${channelPath(c.id)}/mark_unread`, { message_id: m.id }),
      ])
    } catch (err) {
      if (t) t.keepUnread = false
      throw err
    }
    if (m.threadRoot) await this.ws.threads.load(c.id, m.threadRoot).catch(() => undefined)
    t?.onMarkedUnread()
  }

  /** Marks a channel as read up to a message, or else up to its latest one, without loading its timeline. */
  async markChannelRead(channelId: string, id?: string): Promise<void> {
    const path = channelPath(channelId)
    id ??= (await this.ws.api.get<WirePage>(`${path}/messages`, { limit: 1 })).messages[0]?.message_id
    if (id)
      await this.#request(async () => [
        await this.ws.api.post<WireReadState>(`${path}/mark_read`, { last_read_message_id: id }),
      ])
    const t = this.ws.timelines.get(channelId)
    if (t) Object.assign(t, { keepUnread: false, firstUnread: '' })
  }

  async markAllRead(): Promise<void> {
    await this.ws.api.post('/api/v1/mark_all_read')
    for (const t of this.ws.timelines.all) t.keepUnread = false
    await Promise.allSettled([this.load(), this.loadClosed(), this.ws.inbox.load()])
  }

  /**
   * Resends unacknowledged read positions after a reconnect. One that an earlier page stored waits for the channel's
   * read state, which discards it if the user has marked the channel as unread since.
   */
  resend(): void {
    for (const c of this.ws.channelList.mine)
      for (const rootId of c.marks.keys()) if (rootId || c.hasReadState || !c.live) this.#send(c, rootId)
  }

  /**
   * Recounts unread messages if the loaded window spans from the read position to the newest message. Reports whether
   * it did.
   */
  count(c: ChannelModel): boolean {
    const room = this.ws.timelines.get(c.id)
    const first = room?.sent[0]
    if (!c.live || !room?.atEnd || room.stale || !first || !c.lastRead || (!room.atStart && first.id > c.lastRead))
      return false
    setCounts(c, room.sent)
    return true
  }

  /** Recounts from the stream's latest messages if they reach back to the read position. Reports whether it did. */
  #countRecent(c: ChannelModel): boolean {
    const recent = this.#recent.filter((m) => m.channelId === c.id)
    if (!c.live || !recent.some((m) => m.id <= c.lastRead)) return false
    setCounts(c, recent)
    return true
  }

  /** Discards a channel's latest messages, because the stream has skipped changes. */
  invalidate(channelId: string): void {
    this.#recent = this.#recent.filter((m) => m.channelId !== channelId)
  }

  recount(): void {
    for (const c of this.ws.channelList.mine) this.count(c)
  }

  onEvent(s: WireReadState): void {
    this.#awaited?.delete(s.channel_id)
    this.#journal.record(s)
    this.#apply(s)
  }

  /** Applies a read state from the server. */
  #apply(s: WireReadState): void {
    const c = this.ws.channelList.getOrPlaceholder(s.channel_id)
    const markedUnread = c.hasReadState && (s.read_version ?? 0) > c.readVersion
    c.applyReadState(s)
    if (c.marks.has('')) this.#send(c, '')
    if (markedUnread) this.ws.timelines.get(c.id)?.onMarkedUnread()
    const mayHaveRaced = Date.now() - c.lastReceivedAt < raceWindowMs
    if (!this.count(c) && mayHaveRaced && !this.#countRecent(c)) this.scheduleRefetch()
    if (c.unread > 0) this.ws.channelList.prefetch(c.id)
    this.ws.channelList.markDirty(c)
  }

  /** Counts a new top-level message from another user. */
  onMessage(m: MessageModel, c: ChannelModel, mention: boolean): void {
    if (this.#recent.push(m) > recentMax) this.#recent.shift()
    if (m.id <= c.lastRead) return
    c.lastReceivedAt = Date.now()
    c.unread++
    if (mention) c.topLevelMentions++
    this.count(c)
  }

  /** Schedules a refetch of counts that may have raced with incoming messages. */
  scheduleRefetch(): void {
    this.#check ??= setTimeout(() => {
      this.#check = undefined
      void this.load().catch(() => undefined)
    }, refetchDelayMs)
  }

  #loaded = false
  #first?: Promise<void>
  /** The channels of the last hello whose read states have not arrived. */
  #awaited?: Set<string>
  #onStreamCounts?: () => void

  onHello(channelIds: readonly string[]): void {
    this.#awaited = new Set(channelIds)
    this.#recent = []
  }

  /** Reports whether a channel's first read state on this connection is still to come. */
  awaits(channelId: string): boolean {
    return !!this.#awaited?.has(channelId)
  }

  /** Completes the initial counts. After a resume, the server sends all read states and then the inbox. */
  onInbox(): void {
    if (this.#awaited?.size === 0) this.#onStreamCounts?.()
  }

  /**
   * Returns a promise that resolves when the initial counts load or a short timeout expires. Returns undefined after
   * that.
   */
  countsReady(): Promise<void> | undefined {
    if (this.#loaded) return undefined
    return (this.#first ??= this.#loadInitial().then(() => void (this.#loaded = true)))
  }

  /** Waits for the stream to deliver the counts and the inbox, and requests them only if it is slow. */
  async #loadInitial(): Promise<void> {
    const delivered = new Promise<boolean>((resolve) => (this.#onStreamCounts = () => resolve(true)))
    const timeout = sleep(helloTimeoutMs).then(() => (this.#awaited ? sleep(streamCountsTimeoutMs) : undefined))
    if ((await Promise.race([delivered, timeout])) || this.#stopped) return
    await Promise.race([
      delivered,
      Promise.allSettled([this.load(), this.ws.inbox.load()]),
      sleep(initialLoadTimeoutMs),
    ])
  }

  load(): Promise<void> {
    return this.#request(() => this.#fetchCounts(false))
  }

  async #fetchCounts(closed: boolean): Promise<WireReadState[]> {
    const pages = await allPages<{ channels: WireReadState[] }>(this.ws.api, '/api/v1/unread', { closed })
    return pages.flatMap((page) => page.channels)
  }

  /** Loads the counts of closed direct conversations. The response omits those without unread messages. */
  loadClosed(): Promise<void> {
    const closed = this.ws.channelList.mine.filter((c) => c.closed)
    return this.#request(async () => {
      const channels = await this.#fetchCounts(true)
      for (const c of closed) {
        if (c.closed) c.unread = c.topLevelMentions = 0
        this.ws.channelList.markDirty(c)
      }
      return channels
    })
  }

  #request(request: () => Promise<WireReadState[]>): Promise<void> {
    return this.#journal.run(request, (states, events) => {
      const ids = new Set(states.map((s) => s.channel_id))
      for (const s of [...states, ...events.filter((e) => ids.has(e.channel_id))]) this.#apply(s)
    })
  }

  stop(): void {
    this.flush()
    this.#stopped = true
    clearTimeout(this.#check)
  }
}

/** Sets a channel's counts from messages that include all of its unread ones. */
function setCounts(c: ChannelModel, messages: readonly MessageModel[]): void {
  const unread = messages.filter((m) => m.incoming && !m.deleted && m.id > c.lastRead)
  c.unread = unread.length
  c.topLevelMentions = unread.filter((m) => m.mentionsMe && !m.broadcastOf).length
}
