import { sleep, type Api } from './api'
import type { ChannelModel, Channels } from './channel.svelte'
import { toApiError } from './problem'
import type { Timelines } from './timelines.svelte'
import type { Stream } from './stream'
import type { Threads } from './threads'
import type { TimelineModel } from './timeline.svelte'
import type { WireMessage, WireReadState } from './wire'

/** A server count that arrives within this time after a message may or may not include that message. */
const raceWindowMs = 2_000
const refetchDelayMs = 3_000
const retryDelayMs = 1_000
const initialLoadTimeoutMs = 600

/**
 * Tracks read positions and unread counts. The server sends counts when the read position changes, and the client
 * counts new messages in between. If all unread messages are loaded, the client counts them directly.
 */
export class ReadState {
  #sending = new Set<string>()
  #check?: ReturnType<typeof setTimeout>

  constructor(
    readonly api: Api,
    readonly stream: Stream,
    readonly channels: Channels,
    readonly threads: Threads,
    readonly rooms: () => Timelines,
  ) {}

  /** Marks a message and all earlier ones as read. */
  mark(t: TimelineModel, messageId: string): void {
    const c = t.channel
    if (t.rootId) {
      const m = t.sent.find((m) => m.id === messageId)
      if (!m || !this.threads.mark(t.rootId, m.seq)) return
      t.rootOf()?.replied(0, 0)
    } else {
      if (messageId <= c.lastRead || !c.isMember) return
      c.lastRead = messageId
    }
    c.marks.set(t.rootId, messageId)
    this.count(c)
    this.#clearMentions(c, t.rootId !== '', messageId)
    this.channels.markDirty(c)
    void this.#send(c, t.rootId)
  }

  /**
   * Sends a read position, one request at a time per channel or thread. Later updates are coalesced into the next
   * request.
   */
  async #send(c: ChannelModel, rootId: string): Promise<void> {
    const key = `${c.id}/${rootId}`
    if (this.#sending.has(key)) return
    this.#sending.add(key)
    for (let id = c.marks.get(rootId); id; id = c.marks.get(rootId)) {
      try {
        await this.stream.request({ type: 'mark_read', channel_id: c.id, last_read_message_id: id })
      } catch (err) {
        const t = toApiError(err)
        if (t.retryable && !this.stream.isLive) break // resent after reconnecting
        if (t.retryable) {
          await sleep(Math.max(t.retryAfterMs, retryDelayMs))
          continue
        }
      }
      if (c.marks.get(rootId) === id) c.marks.delete(rootId)
    }
    this.#sending.delete(key)
    this.channels.markDirty(c)
  }

  /** Resends unacknowledged read positions after a reconnect. */
  resend(): void {
    for (const c of this.channels.mine) for (const rootId of c.marks.keys()) void this.#send(c, rootId)
  }

  /**
   * Recounts unread messages if the loaded window spans from the read position to the newest message. Reports whether
   * it did.
   */
  count(c: ChannelModel): boolean {
    const room = this.rooms().get(c.id)
    const first = room?.sent[0]
    if (!room?.atEnd || !first || !c.lastRead || (!room.atStart && first.id > c.lastRead)) return false
    c.unread = room.sent.filter((m) => !m.mine && m.id > c.lastRead).length
    return true
  }

  /**
   * Lowers the mention count until the server's count arrives. Reading a channel also clears mentions in older replies,
   * but reading a reply does not clear mentions in top-level messages.
   */
  #clearMentions(c: ChannelModel, inThread: boolean, messageId: string): void {
    if (messageId < c.lastMention) return
    const room = this.rooms().get(c.id)
    const left = inThread ? (room?.sent.filter((m) => m.mentionsMe && m.id > c.lastRead).length ?? c.mentions) : 0
    c.mentions = Math.min(c.mentions, left)
  }

  /** Applies a read state from the server. */
  apply(s: WireReadState): void {
    const c = this.channels.getOrPlaceholder(s.channel_id)
    c.applyReadState(s)
    if (!this.count(c) && Date.now() - c.lastReceivedAt < raceWindowMs) this.#scheduleRefetch()
    this.channels.markDirty(c)
  }

  /** Counts a new message from another user. */
  onMessage(m: WireMessage, c: ChannelModel, mention: boolean): void {
    c.lastReceivedAt = Date.now()
    if (!m.thread_root) c.unread++
    if (mention) {
      c.mentions++
      c.lastMention = m.message_id
    }
    this.count(c)
    this.channels.markDirty(c)
  }

  /** Schedules a refetch of counts that may have raced with incoming messages. */
  #scheduleRefetch(): void {
    this.#check ??= setTimeout(() => {
      this.#check = undefined
      void this.load().catch(() => undefined)
    }, refetchDelayMs)
  }

  #loaded = false
  #first?: Promise<void>

  /**
   * Returns a promise that resolves when the initial counts load or a short timeout expires. Returns undefined after
   * that.
   */
  countsReady(): Promise<void> | undefined {
    if (this.#loaded) return undefined
    this.#first ??= Promise.race([this.load().catch(() => undefined), sleep(initialLoadTimeoutMs)]).then(
      () => void (this.#loaded = true),
    )
    return this.#first
  }

  async load(): Promise<void> {
    const { channels } = await this.api.get<{ channels: WireReadState[] }>('/api/v1/unread')
    for (const s of channels) this.apply(s)
  }

  stop(): void {
    clearTimeout(this.#check)
  }
}
