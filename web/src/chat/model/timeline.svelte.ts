import { sleep } from './api'
import type { ChannelModel } from './channel.svelte'
import type { Attachments } from './file-types'
import type { MessageModel } from './message.svelte'
import type { UserModel } from './user.svelte'
import { toApiError } from './problem'
import type { Message, ChannelTimeline, PostOptions, ScrollPosition, Thread, User } from './types'

/** A contiguous range of messages, oldest first, and whether more exist before and after it. */
export interface MessageRange<M = MessageModel> {
  messages: readonly M[]
  before: boolean
  after: boolean
}

/** The ID of the message that a range ends before, starts after or surrounds. The default is the newest range. */
export interface Position {
  before?: string
  after?: string
  around?: string
  /** Like `around`, but for the seq of a reply. */
  aroundSeq?: number
}

/** The workspace operations that a timeline depends on. */
export interface Source {
  /** Loads the messages before, after or around a message. By default, it loads the newest. */
  load(t: TimelineModel, place: Position, limit: number): Promise<MessageRange>
  /**
   * Returns a promise while unread counts are loading. Opening at the end before then would mark everything as read.
   */
  countsReady(t: TimelineModel): Promise<void> | undefined
  /** Returns the newest messages from the cache. */
  tail(t: TimelineModel): Promise<MessageRange | undefined>
  /** Loads a thread's root message. */
  loadRoot(t: TimelineModel): void
  /** Returns the seq of a thread's last read reply, and whether the server counts later replies as unread. */
  lastReadReply(t: TimelineModel): { seq: number; hasUnread: boolean }
  pending(t: TimelineModel): readonly MessageModel[]
  send(t: TimelineModel, text: string, options: PostOptions): void
  sendTyping(t: TimelineModel): void
  typists(t: TimelineModel): readonly UserModel[]
  status(t: TimelineModel): string
  mark(t: TimelineModel, messageId: string): void
  draft(t: TimelineModel, text: string): void
  broadcasts(t: TimelineModel): boolean
  setBroadcast(t: TimelineModel, on: boolean): void
}

const pageSize = 50
/** The maximum number of loaded messages: enough for several screens above and below the viewport. */
const windowMax = 300
/** Hidden tombstones have their own limit, so that a bulk deletion does not push the messages out of the window. */
const tombstonesMax = 2_000
/** The server's maximum page size. */
const pageMax = 200
/** The maximum number of pages to scan for the first unread message. */
const pagesBack = 10
const refreshPagesMax = 20
const recentMax = 100
/** How long an empty timeline waits for the server before it shows cached messages. */
const fallbackDelayMs = 400

/**
 * A sliding window over the messages of a channel or thread. Sequence numbers are consecutive, so the timeline can
 * detect missing messages.
 */
export class TimelineModel implements ChannelTimeline, Thread {
  #sent = $state.raw<readonly MessageModel[]>([])
  /** The cached messages that are shown until the window has loaded. Unread messages may precede them. */
  #fallback = $state.raw<readonly MessageModel[]>([])
  atStart = $state(false)
  atEnd = $state(false)
  loading = $state(true)
  problem = $state<string>()
  firstUnread = $state('')
  root = $state.raw<MessageModel>()
  nonMembers = $state.raw<readonly User[]>([])
  /** Suspends `markRead` after the user has marked a message as unread. */
  keepUnread = false
  /** True from when the stream skips changes until the window has been reloaded. */
  stale = false
  #refreshing = false
  #draft = $state('')
  atBottom = true
  watched = true
  position?: ScrollPosition
  holdAt = ''
  /** The ID of the first message from another user since the timeline was opened. */
  #firstArrival = ''
  #replaying = false
  /** True once the window has moved past messages that it never held. */
  #jumped = false
  /** The ID of the last message before the user joined, if they have read nothing since. Empty if unknown. */
  #joinedAfter = ''
  /** The latest messages from the stream, which an in-flight history page may not include. */
  #recent: MessageModel[] = []
  #loaded = false
  #older?: Promise<void>
  #newer?: Promise<void>
  /** Incremented when the window jumps, so that responses to earlier requests are ignored. */
  #generation = 0

  constructor(
    readonly source: Source,
    readonly channel: ChannelModel,
    readonly rootId: string,
    draft: string,
    readonly attachments: Attachments,
  ) {
    this.#draft = draft
  }

  /** Not a `$derived`, which would stop updating once the component that first opened the timeline is destroyed. */
  get items(): readonly Message[] {
    if (this.channel.noAccess) return []
    const pending = this.atEnd || this.#sent.length === 0 ? this.source.pending(this) : []
    return [...(this.provisional ? this.#fallback : this.#sent).filter(isVisible), ...pending]
  }

  get provisional(): boolean {
    return this.#fallback.length > 0
  }

  /** The acknowledged messages, including the tombstones that `items` omits. */
  get sent(): readonly MessageModel[] {
    return this.#sent
  }

  get botStatus(): string {
    return this.source.status(this)
  }

  get typists(): readonly UserModel[] {
    return this.source.typists(this)
  }

  get draft(): string {
    return this.#draft
  }

  set draft(text: string) {
    this.#draft = text
    this.source.draft(this, text)
  }

  get broadcast(): boolean {
    return this.source.broadcasts(this)
  }

  set broadcast(on: boolean) {
    this.source.setBroadcast(this, on)
  }

  /** Applies a draft edited in another tab or on another device. */
  applyRemoteDraft(text: string): void {
    this.#draft = text
  }

  /**
   * Positions the window where the user left it, or at the first unread message, or else at the end. Messages already
   * in memory are available synchronously, before the first await.
   */
  async open(): Promise<void> {
    const { position } = this
    this.atBottom = !position
    this.keepUnread = this.#jumped = false
    this.holdAt = this.#firstArrival = ''
    this.source.loadRoot(this)
    const countsReady = this.source.countsReady(this)
    if (!countsReady && this.#sent.some((m) => m.id === position?.messageId)) {
      this.#findUnread()
      return this.retry()
    }
    if (!countsReady && !position && this.#loaded && !this.stale && this.atEnd && this.#findUnread())
      return this.#fill()
    // Clear the window, because the list picks its scroll position as soon as it has messages.
    this.#sent = []
    this.#loaded = false
    this.stale = false
    this.loading = true
    this.problem = undefined
    void this.#fallBackToCache()
    const generation = ++this.#generation
    await countsReady
    if (generation !== this.#generation) return
    if (this.channel.noAccess) return this.clear()
    if (position) {
      const found = await this.source.load(this, { around: position.messageId }, pageSize).catch(() => undefined)
      if (generation !== this.#generation) return
      if (found) return this.#show(found, false)
      this.position = undefined
    }
    if (!this.channel.isMember) return this.reload().then(() => this.#fill())
    const tail = await this.source.tail(this).catch(() => undefined)
    if (generation !== this.#generation) return
    // A shorter tail starts at a message from the stream. Loading the newest page completes it.
    const end = tail && (tail.messages.length >= pageSize || !tail.before) ? tail : undefined
    if (end && this.#reaches(end)) this.#show(end, false)
    else if (!(await this.#toUnread())) {
      if (this.channel.noAccess) return
      await this.reload()
    }
    this.#fill()
  }

  /** Shows the cached messages unless the window loads in time. */
  async #fallBackToCache(): Promise<void> {
    await sleep(fallbackDelayMs)
    const tail = this.#loaded ? undefined : await this.source.tail(this).catch(() => undefined)
    if (!tail || this.#loaded) return
    this.#fallback = tail.messages
    this.atStart = !tail.before
    for (const m of this.#recent) this.#extendFallback(m)
  }

  #extendFallback(m: MessageModel): void {
    if (this.#fallback.at(-1)?.seq === m.seq - 1 && this.#fallback.length < windowMax)
      this.#fallback = [...this.#fallback, m]
  }

  /** Reports whether a range starts before the first unread message. */
  #reaches(s: MessageRange): boolean {
    const { unread, lastRead } = this.channel
    if (!s.before) return true
    if (this.rootId) {
      const read = this.source.lastReadReply(this)
      return !read.hasUnread || (s.messages[0]?.seq ?? 0) <= read.seq + 1
    }
    if (unread === 0) return true
    return lastRead ? (s.messages[0]?.id ?? '') <= lastRead : countable(s).length > unread
  }

  /** Moves the window to the read position if there are unread messages. Returns false to open at the end instead. */
  async #toUnread(): Promise<boolean> {
    const { unread, lastRead } = this.channel
    const read = this.source.lastReadReply(this)
    if (this.rootId ? !read.hasUnread : unread === 0) return false
    const expired = (err: unknown) => (isNotFound(err) ? this.#countBack(unread) : Promise.reject(err))
    const inChannel = () => (lastRead ? this.#toReadPosition(lastRead, unread).catch(expired) : this.#countBack(unread))
    return (this.rootId ? this.#move({ aroundSeq: read.seq + 1 }) : inChannel()).then(
      () => true,
      (err) => {
        if (this.provisional) this.#fail(err)
        return this.provisional
      },
    )
  }

  /** Tries the newest messages first if few are unread, because loading around a message takes three requests. */
  async #toReadPosition(lastRead: string, unread: number): Promise<void> {
    if (unread <= pageSize) {
      const generation = ++this.#generation
      const newest = await this.source.load(this, {}, Math.max(pageSize, unread + pageSize / 2))
      if (generation !== this.#generation) return
      if (this.#reaches(newest)) return this.#show(newest, false)
    }
    await this.around(lastRead)
  }

  /** Finds the first unread message by counting back from the end, for a user who has read nothing since joining. */
  async #countBack(unread: number): Promise<void> {
    const generation = this.#generation
    let page = await this.source.load(this, {}, Math.min(pageMax, unread + pageSize / 2))
    let left = unread - countable(page).length
    for (let n = 1; left >= 0 && page.before && n < pagesBack && generation === this.#generation; n++) {
      page = await this.source.load(this, { before: page.messages[0]?.id }, pageMax)
      left -= countable(page).length
    }
    if (generation !== this.#generation) return
    this.#joinedAfter = (page.after && countable(page)[-left - 1]?.id) || ''
    this.#show(page, false)
  }

  async reload(): Promise<void> {
    const generation = ++this.#generation
    this.problem = undefined
    this.loading = !this.#loaded
    try {
      const newest = await this.source.load(this, {}, pageSize)
      if (generation === this.#generation) this.#show(newest, true)
    } catch (err) {
      if (generation === this.#generation) this.#fail(err)
    }
  }

  #fail(err: unknown): void {
    this.loading = false
    if (!this.#loaded) this.problem = toApiError(err).message
  }

  /** Sets `firstUnread`. Returns false if the first unread message is outside the window. */
  #findUnread(): boolean {
    const { unread } = this.channel
    const lastRead = this.channel.lastRead || this.#joinedAfter
    this.firstUnread = ''
    if (this.rootId) {
      this.firstUnread = this.#sent.find((m) => this.#isUnread(m))?.id ?? ''
      return this.#reaches({ messages: this.#sent, before: !this.atStart, after: !this.atEnd })
    }
    if (unread === 0) return true
    const others = this.#sent.filter((m) => m.incoming && !m.deleted && m.id > lastRead)
    if (!lastRead) {
      // The user has read nothing since joining, so count back from the end.
      this.firstUnread = (others.at(-unread) ?? others[0])?.id ?? ''
      return this.atEnd && (this.atStart || others.length >= unread)
    }
    this.firstUnread = others[0]?.id ?? ''
    return this.firstUnread !== '' && (this.atStart || (this.#sent[0]?.id ?? '') <= lastRead)
  }

  /** Resolves when `items` includes a message, from the server or else from the cache. */
  async reveal(messageId: string): Promise<void> {
    const isWanted = (m: MessageModel) => m.id === messageId
    if (this.#sent.some(isWanted)) return
    const loading = this.around(messageId)
    const generation = this.#generation
    void loading.catch((err) => {
      if (generation !== this.#generation || this.#loaded) return
      // The jump has canceled the load that `open` started.
      return toApiError(err).retryable ? this.#fail(err) : this.open()
    })
    await Promise.race([loading, this.#fallBackToCache()])
    if (!this.#fallback.some(isWanted)) await loading
  }

  /** Moves the window to a message. */
  around(messageId: string): Promise<void> {
    return this.#move({ around: messageId })
  }

  async #move(place: Position): Promise<void> {
    const generation = ++this.#generation
    const found = await this.source.load(this, place, pageSize)
    if (generation === this.#generation) this.#show(found, false)
  }

  async toEnd(): Promise<void> {
    this.atBottom = true
    this.holdAt = ''
    if (this.atEnd || this.provisional) return
    const generation = ++this.#generation
    const tail = await this.source.tail(this).catch(() => undefined)
    const end = tail && tail.messages.length > 0 ? tail : await this.source.load(this, {}, pageSize)
    if (generation !== this.#generation) return
    this.#show(end, false)
    this.#fill()
  }

  /** Loads older messages if there are too few to fill the screen, such as after many deletions. */
  #fill(): void {
    const { length } = this.#sent
    if (this.#sent.filter(isVisible).length >= pageSize / 2) return
    void this.older().then(
      () => {
        if (this.#sent.length > length && this.#sent.length < tombstonesMax) this.#fill()
      },
      () => undefined,
    )
  }

  older(): Promise<void> {
    this.#older ??= this.#extendUp().finally(() => (this.#older = undefined))
    return this.#older
  }

  newer(): Promise<void> {
    this.#newer ??= this.#extendDown().finally(() => (this.#newer = undefined))
    return this.#newer
  }

  async #extendUp(): Promise<void> {
    const generation = this.#generation
    const first = this.#sent[0]
    if (this.atStart || !first) return
    const p = await this.source.load(this, { before: first.id }, pageSize)
    if (generation !== this.#generation || first !== this.#sent[0]) return
    const all = [...p.messages, ...this.#sent]
    this.atStart = !p.before
    this.#sent = all.slice(0, capacity(all))
    if (all.length > capacity(all)) this.atEnd = false
  }

  async #extendDown(): Promise<void> {
    const generation = this.#generation
    const last = this.#sent.at(-1)
    if (this.atEnd || !last) return
    const p = await this.source.load(this, { after: last.id }, pageSize)
    if (generation !== this.#generation || last !== this.#sent.at(-1)) return
    const all = [...this.#sent, ...p.messages]
    this.#sent = all.slice(-capacity(all))
    if (all.length > capacity(all)) this.atStart = false
    this.#setAtEnd(!p.after)
  }

  /** Replaces the window with a range, or merges the two if `join` is set and they are contiguous. */
  #show(s: MessageRange, join: boolean): void {
    const page = s.messages
    const [from, to] = [page[0]?.seq ?? 0, page.at(-1)?.seq ?? 0]
    const touches = join && this.#sent.some((m) => m.seq === from - 1) // the window adjoins or overlaps the page
    // If the history starts with this page, earlier messages in the window have expired.
    this.#jumped ||= join && this.#loaded && !touches && s.before && from > (this.#sent.at(-1)?.seq ?? from)
    const before = touches && s.before ? this.#sent.filter((m) => m.seq < from) : []
    const all = [...before, ...page, ...(touches ? this.#sent.filter((m) => m.seq > to) : [])]
    this.#sent = all.slice(-capacity(all))
    this.atStart = all.length <= capacity(all) && (before.length > 0 ? this.atStart : !s.before)
    const first = !this.#loaded
    this.#fallback = []
    this.loading = false
    this.#loaded = true
    this.problem = undefined
    this.#setAtEnd(!s.after)
    // Set `firstUnread` in the same update, because the list scrolls to it as soon as it has messages.
    if (first) this.#findUnread()
    if (page.some((m) => m.stale)) this.invalidate()
  }

  /** Records whether the window reaches the newest message and, if so, appends messages received during the load. */
  #setAtEnd(atEnd: boolean): void {
    this.atEnd = atEnd
    for (const m of this.#recent) this.#append(m)
  }

  /** Handles a new message from the stream. */
  onMessage(m: MessageModel, replayed = false): void {
    if (m.incoming && !m.deleted) this.#onArrival(m, replayed)
    this.#recent = [...this.#recent.slice(1 - recentMax), m]
    if (this.#loaded) this.#append(m)
    else this.#extendFallback(m)
    if (this.stale || this.provisional) this.retry()
  }

  /** Moves the "New" divider to the first of the messages that arrive while the user is away or disconnected. */
  #onArrival(m: MessageModel, replayed: boolean): void {
    if (!this.#loaded || m.seq <= (this.#sent.at(-1)?.seq ?? 0)) return
    const continues = replayed && this.#replaying
    this.#replaying = replayed
    this.#firstArrival ||= m.id
    if (continues || !this.atEnd) return
    const first = this.#sent.find((other) => this.#isUnread(other))
    if (!replayed && this.watched) {
      if (!first) this.holdAt = ''
    } else if (!this.keepUnread) this.holdAt = this.firstUnread = (first ?? m).id
  }

  #append(m: MessageModel): void {
    const last = this.#sent.at(-1)?.seq ?? 0
    if (m.seq <= last || !this.atEnd) return
    if (m.seq !== last + 1) return void this.fillGap()
    if (!this.atBottom && this.#sent.length >= capacity(this.#sent)) {
      this.atEnd = false // keep the messages that the user scrolled up to; newer ones load on demand
      return
    }
    const all = [...this.#sent, m]
    if (all.length > capacity(all)) this.atStart = false
    this.#sent = all.slice(-capacity(all))
  }

  /** Fetches the messages that the stream skipped. */
  async fillGap(): Promise<void> {
    if (!this.#loaded || !this.atEnd) return
    this.atEnd = false
    // If the request fails, the window is unchanged and `newer` loads the rest later.
    await (this.atBottom ? this.reload() : this.newer()).catch(() => undefined)
  }

  /** Reloads the window, because the stream has skipped changes that may affect any message in it. */
  invalidate(): void {
    this.#recent = []
    this.#fallback = []
    this.stale = this.#loaded
    this.retry()
  }

  /** Repeats the loads that have failed or become stale. */
  retry(): void {
    if (this.channel.noAccess) return
    this.source.loadRoot(this)
    if (!this.#loaded && !this.loading) void (this.problem && this.channel.live ? this.open() : this.reload())
    if (!this.stale || this.#refreshing) return
    this.#refreshing = true
    void this.#refresh()
      .catch(() => undefined) // retried on the next message, reconnect or visit
      .finally(() => (this.#refreshing = false))
  }

  /** Loads new messages and updates the stale ones in place, so that the scroll position does not change. */
  async #refresh(): Promise<void> {
    for (let n = 0; n < refreshPagesMax; n++) {
      const at = this.#sent.findLastIndex((m) => m.stale)
      const [m, next] = [this.#sent[at], this.#sent[at + 1]]
      if (this.atEnd && (n === 0 || (m && !next))) await this.#refreshEnd()
      else if (m) await this.#refreshUpTo(m, next)
      else return void (this.stale = false)
    }
  }

  /** Reloads the page that ends with `m`, and drops the messages that expired while the stream skipped changes. */
  async #refreshUpTo(m: MessageModel, next: MessageModel | undefined): Promise<void> {
    try {
      const page = await this.source.load(this, next ? { before: next.id } : { around: m.id }, pageMax)
      const oldest = page.messages[0] ?? next
      if (page.before || !oldest || !this.#sent.some((s) => s.seq < oldest.seq)) return
      this.#sent = this.#sent.filter((s) => s.seq >= oldest.seq)
      this.atStart = true
    } catch (err) {
      if (!isNotFound(err)) throw err
      this.#restart()
    }
  }

  /** Handles the removal of all messages from before a time. */
  expire(before: number): void {
    this.#fallback = []
    if (this.#sent.some((m) => m.time >= before) && !(this.root && this.root.time < before)) {
      // The history can now start with the tombstones of threads that have newer replies.
      if (this.#sent.some((m) => m.time < before)) this.atStart = false
      this.#sent = this.#sent.filter((m) => m.time >= before)
      this.invalidate()
      this.#fill()
    } else if (this.#loaded) this.#restart()
  }

  /** Replaces the window with the newest messages. */
  #restart(): void {
    this.clear()
    this.retry()
  }

  async #refreshEnd(): Promise<void> {
    const newest = await this.source.load(this, {}, pageSize)
    if (!this.#loaded || !this.atEnd) return
    if (this.atBottom || newest.messages.at(-1) === this.#sent.at(-1)) this.#show(newest, true)
    else this.atEnd = false
  }

  /** Empties the timeline, because its messages have expired or the user has lost access to the channel. */
  clear(): void {
    this.#generation++
    this.#sent = []
    this.#recent = []
    this.#fallback = []
    this.nonMembers = []
    this.root = this.problem = undefined
    this.#loaded = this.loading = this.stale = false
    this.position = undefined
  }

  /** Moves the "New" divider to the read position and keeps the messages after it unread. */
  onMarkedUnread(): void {
    this.keepUnread = true
    this.#joinedAfter = this.holdAt = ''
    this.#findUnread()
  }

  post(text: string, { broadcast = false, attach }: PostOptions = {}): void {
    this.keepUnread = false
    this.source.send(this, text, { broadcast: broadcast && this.rootId !== '', attach })
    void this.toEnd().catch(() => undefined)
  }

  typing(): void {
    this.source.sendTyping(this)
  }

  #isUnread(m: MessageModel): boolean {
    if (!m.incoming || m.deleted || m.imported || !this.channel.isMember) return false
    const arrived = this.#firstArrival !== '' && m.id >= this.#firstArrival
    if (this.rootId) {
      const read = this.source.lastReadReply(this)
      return m.seq > read.seq && (read.hasUnread || arrived)
    }
    const { lastRead, unread } = this.channel
    if (lastRead) return m.id > lastRead && (unread > 0 || arrived)
    return arrived || (this.firstUnread !== '' && m.id >= this.firstUnread)
  }

  get nextUnread(): string {
    return this.#sent.find((m) => this.#isUnread(m))?.id ?? ''
  }

  hasUnreadBefore(messageId: string): boolean {
    const [first, next] = [this.#sent[0], this.nextUnread]
    if (next !== '' && next < messageId) return true
    if (!first || this.atStart || !this.channel.isMember) return false
    if (this.rootId) {
      const read = this.source.lastReadReply(this)
      return first.seq > read.seq + 1 && (read.hasUnread || this.#jumped)
    }
    const { lastRead, unread } = this.channel
    if (first.id <= (lastRead || this.#joinedAfter)) return false
    return this.#jumped || unread > (this.atEnd ? this.#sent.filter((m) => this.#isUnread(m)).length : 0)
  }

  markSeen(firstId: string, lastId: string): void {
    if (!this.hasUnreadBefore(firstId)) this.markRead(lastId)
  }

  toUnread(): Promise<void> {
    this.position = undefined
    return this.open()
  }

  markRead(messageId: string): void {
    if (messageId && !this.keepUnread && !this.provisional) this.source.mark(this, messageId)
  }
}

function isNotFound(err: unknown): boolean {
  return toApiError(err).kind === 'not_found'
}

function capacity(messages: readonly MessageModel[]): number {
  return windowMax + Math.min(tombstonesMax, messages.filter((m) => !isVisible(m)).length)
}

function isVisible(m: MessageModel): boolean {
  return !m.deleted || m.replyCount > 0
}

/** Returns the messages that can count as unread. */
function countable(range: MessageRange): MessageModel[] {
  return range.messages.filter((m) => !m.deleted && m.incoming)
}
