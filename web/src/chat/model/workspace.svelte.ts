import { untrack } from 'svelte'
import { AccountModel } from './account.svelte'
import type { Api } from './api'
import { AppsModel } from './apps.svelte'
import { MessageCache } from './cache'
import type { ChannelModel } from './channel.svelte'
import { ChannelNoticesModel } from './channel-notices.svelte'
import { Channels } from './channels.svelte'
import { summed } from './chunked.svelte'
import { CommandsModel } from './commands.svelte'
import { CustomEmojiModel } from './custom-emoji.svelte'
import { DraftSync } from './draft-sync'
import { Drafts } from './drafts'
import { Feeds } from './feeds.svelte'
import { FilesModel } from './files'
import { Inbox } from './inbox.svelte'
import { Lookup } from './lookup'
import { Messages } from './messages'
import { Notices } from './notices.svelte'
import { NotificationsModel, settingsMaxAgeMs } from './notifications.svelte'
import { Outbox } from './outbox.svelte'
import { channelPath } from './paths'
import { PermissionCache } from './permission-cache.svelte'
import { PresenceSubscription } from './presence'
import { toApiError } from './problem'
import { ReadState } from './readstate'
import { RecoveryModel } from './recovery.svelte'
import { RetentionModel } from './retention.svelte'
import { search } from './search'
import { SectionsModel } from './sections'
import type { Store } from './store'
import { Stream } from './stream'
import { Sync } from './sync.svelte'
import type { Tabs } from './tabs'
import { Threads } from './threads.svelte'
import { fromLocalInput } from './time-zone.svelte'
import type { TimelineModel } from './timeline.svelte'
import { Timelines } from './timelines.svelte'
import { upload, type Transfer } from './transfer'
import type * as T from './types'
import { Uploads } from './uploads.svelte'
import type { UserModel } from './user.svelte'
import { UserCache } from './users.svelte'
import type { WireChannel, WirePage, WireSession, WorkspaceSettings } from './wire'

export interface SessionInfo {
  session: string
  workspace: WireSession['workspace']
  user: { id: string; name: string; display_name: string }
}

/** The client-side state of one user's session in a workspace. It creates the model's parts and exposes them to the UI. */
export class WorkspaceModel implements T.Workspace {
  readonly account: AccountModel = new AccountModel(this)
  readonly apps: AppsModel = new AppsModel(this)
  readonly channelList: Channels = new Channels(this)
  readonly channelNotices: ChannelNoticesModel = new ChannelNoticesModel(this)
  readonly commands: CommandsModel = new CommandsModel(this)
  readonly emoji: CustomEmojiModel = new CustomEmojiModel(this)
  readonly feeds: Feeds = new Feeds(this)
  readonly files: FilesModel = new FilesModel(this)
  readonly inbox: Inbox = new Inbox(this)
  readonly lookup: Lookup = new Lookup(this)
  readonly messages: Messages = new Messages(this)
  readonly notices: Notices = new Notices(this)
  readonly notifications: NotificationsModel = new NotificationsModel(this)
  readonly permissions: PermissionCache = new PermissionCache(this)
  readonly presence: PresenceSubscription = new PresenceSubscription(this)
  readonly readState: ReadState = new ReadState(this)
  readonly recovery: RecoveryModel = new RecoveryModel(this)
  readonly retention: RetentionModel = new RetentionModel(this)
  readonly sections: SectionsModel = new SectionsModel(this)
  readonly sync: Sync = new Sync(this)
  readonly threads: Threads = new Threads(this)
  readonly timelines: Timelines = new Timelines(this)
  readonly uploads: Uploads = new Uploads(this)
  readonly userCache: UserCache
  readonly me: UserModel
  readonly stream: Stream
  readonly cache: MessageCache
  readonly outbox: Outbox
  /** The threads whose draft is also for the channel. */
  readonly broadcasts: Drafts
  readonly edits: Drafts
  readonly drafts: Drafts
  name = $state('')
  icon = $state<string>()
  callsOff = $state<boolean>()
  readonly draftSync: DraftSync

  readonly threadList: T.Feed<T.ThreadEntry> = this.feeds.threads
  readonly mentionList: T.Feed<T.MentionEntry> = this.feeds.mentions
  readonly savedList: T.Feed<T.Entry> = this.feeds.saved
  readonly reactionList: T.Feed<T.Entry> = this.feeds.reactions

  readonly unread = $derived.by(this.#total((c) => (c.listed && !c.muted ? c.unread : 0)))
  readonly mentions = $derived.by(this.#total((c) => c.mentions))
  readonly unreadThreads = $derived.by(this.#total((c) => c.unreadThreads))
  readonly unreadMentions = $derived.by(this.#total((c) => c.topLevelMentions + c.replyMentions))

  constructor(
    readonly sessionInfo: SessionInfo,
    readonly api: Api,
    readonly store: Store,
    readonly tabs: Tabs,
  ) {
    this.applySettings(sessionInfo.workspace)
    this.userCache = new UserCache(api, store, this.presence.watch, (user) => {
      if (user === this.me) this.channelList.revokeUnreadable()
    })
    this.me = this.userCache.update([sessionInfo.user], false)[0] as UserModel
    this.cache = new MessageCache(store, this.me.id)
    this.stream = new Stream(api, this.sync)
    this.outbox = new Outbox(this)
    this.drafts = new Drafts(draftsOf(sessionInfo), (place, text) => this.#onRemoteDraft(place, text))
    this.broadcasts = new Drafts(`parley:broadcast:${this.id}:`)
    this.edits = new Drafts(`parley:edit:${this.id}:`, undefined, 'sessionStorage')
    this.draftSync = new DraftSync(this, `parley:draft-sync:${this.id}:`)
  }

  #total(value: (c: ChannelModel) => number): () => number {
    return summed(() => this.channelList.mine, value)
  }

  get id() {
    return idOf(this.sessionInfo)
  }
  get session() {
    return this.sessionInfo.session
  }
  get groups() {
    return this.userCache.groups
  }
  get slug() {
    return this.sessionInfo.workspace.slug
  }
  get status() {
    return this.sync.status
  }
  get connections() {
    return this.sync.connections
  }
  get outage() {
    return this.sync.outage
  }
  get channels(): readonly ChannelModel[] {
    return this.channelList.joined
  }
  get directs(): readonly ChannelModel[] {
    return this.channelList.directs
  }
  get channelsLoaded(): boolean {
    return this.channelList.loaded
  }
  get unsent(): readonly T.Message[] {
    return this.outbox.items
  }
  get draftList(): readonly T.Draft[] {
    const { drafts, draftSync } = this
    return drafts.timelineIds.flatMap((id) => {
      const [channelId = '', rootId = ''] = id.split('/')
      const text = drafts.get(id)
      const discard = () => {
        drafts.replace(id, '')
        draftSync.onEdit(id)
      }
      return text.trim()
        ? {
            channelId,
            rootId,
            text,
            get localOnly() {
              return draftSync.isRefused(id)
            },
            discard,
          }
        : []
    })
  }

  /** Loads cached data, then connects. If the local database fails, everything loads from the server. */
  async start(): Promise<void> {
    this.timelines.start()
    const opening = [this.cache.open(), this.channelList.open(), this.inbox.open(), this.recovery.open()]
    await Promise.allSettled([...opening, this.outbox.load()])
    const cached = this.channelList.mine.length > 0
    // If the cache is empty, fetch the channel list without waiting for the socket.
    if (!cached) void this.channelList.load().catch(() => undefined)
    void this.readState.countsReady()
    this.sync.start(cached)
  }

  /** Stops the stream and timers and flushes the cache. Stored data is kept. */
  async stop(): Promise<void> {
    this.readState.stop() // sends its last marks, so the stream must still be open
    this.sync.stop()
    this.presence.stop()
    this.channelNotices.stop()
    for (const drafts of [this.drafts, this.broadcasts, this.edits]) drafts.close()
    this.draftSync.stop()
    this.timelines.stop()
    this.uploads.stop()
    this.outbox.stop()
    this.files.close()
    await Promise.all([this.channelList.save(), this.inbox.flush(), this.cache.close()])
    this.tabs.close()
    this.store.close()
  }

  /** Applies the workspace settings that the server sends with a session or in an event. */
  applySettings(workspace: WorkspaceSettings): void {
    const { name, icon, calls_off } = workspace
    Object.assign(this.sessionInfo.workspace, { name, icon, calls_off })
    Object.assign(this, { name, icon, callsOff: calls_off })
  }

  /** Handles another tab's notification that shared state has changed. */
  onTabMessage(message: string): void {
    if (message === 'outbox') void this.outbox.load()
  }

  #onRemoteDraft(place: string, text: string): void {
    const [channelId = '', rootId] = place.split('/')
    this.timelines.get(channelId, rootId)?.applyRemoteDraft(text)
    if (!rootId) this.channelList.getOrPlaceholder(channelId).hasDraft = text.trim() !== ''
    if (text) this.channelList.prefetch(channelId)
    else this.broadcasts.set(place, '')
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
      this.readState.flush()
      if (this.stream.isLive) void this.permissions.load(settingsMaxAgeMs)
      const t = this.timelines.getOrCreate(this.channelList.getOrPlaceholder(channelId), rootId)
      void t.open()
      return t
    })
  }

  post(channelId: string, text: string): void {
    this.timelines.getOrCreate(this.channelList.getOrPlaceholder(channelId)).post(text)
  }

  async findMessage(channelId: string, id: string): Promise<T.Entry | undefined> {
    const channel = await this.channelList.getOrFetch(channelId)
    if (channel.noAccess) return undefined
    const known = this.messages.get(channelId, id)
    // The stream keeps only the messages of the user's own channels current.
    if (known && !known.stale && channel.isMember) return { message: known, channel }
    try {
      return { message: await this.messages.fetch(channelId, id), channel }
    } catch (err) {
      if (!['not_found', 'denied', 'invalid'].includes(toApiError(err).kind)) throw err
      return undefined
    }
  }

  isEdge(origin: string): boolean {
    return this.api.edges.includes(origin)
  }

  async jump(channelId: string, place: T.JumpTarget): Promise<T.JumpResult> {
    const channel = await this.channelList.getOrFetch(channelId)
    const room = this.timelines.getOrCreate(channel)
    if (channel.noAccess) return { room, messageId: '' }
    if ('unread' in place) {
      await room.toUnread()
      return { room, messageId: room.firstUnread || (room.sent.at(-1)?.id ?? '') }
    }
    if ('date' in place) {
      const time = new Date(typeof place.date === 'number' ? place.date : fromLocalInput(`${place.date}T00:00`))
      const messageId = await this.#since(channelId, time)
      await (messageId ? room.around(messageId) : room.toEnd())
      return { room, messageId: messageId || (room.sent.at(-1)?.id ?? '') }
    }
    const rootId =
      place.threadRoot ||
      (
        this.messages.get(channelId, place.messageId) ??
        (await this.timelines.cachedMessage(channelId, place.messageId)) ??
        (await this.messages.fetch(channelId, place.messageId))
      ).threadRoot
    const messageId = rootId || place.messageId
    // A cached thread must open even if the messages around its root cannot be loaded.
    if (place.threadRoot) void room.reveal(messageId).catch(() => undefined)
    else await room.reveal(messageId)
    if (!rootId) return { room, messageId }
    await this.timelines.getOrCreate(channel, rootId).reveal(place.messageId)
    return { room, messageId, thread: { rootId, replyId: place.messageId } }
  }

  /** Returns the ID of a channel's first message since the given time, or ''. */
  async #since(channelId: string, time: Date): Promise<string> {
    const page = await this.api.get<WirePage>(`${channelPath(channelId)}/messages`, {
      after: time.toISOString(),
      limit: 1,
    })
    return page.messages[0]?.message_id ?? ''
  }

  search(query: string, options: T.SearchOptions = {}): Promise<T.SearchPage> {
    return search(this, query, options)
  }

  upload(file: File, transfer: Transfer, signal: AbortSignal) {
    return upload(this.api, file, transfer, signal)
  }

  find(text: string, options: T.FindOptions = {}): Promise<T.Found> {
    return untrack(() => this.lookup.find(text, options))
  }

  users(options?: { query?: string; cursor?: string }): Promise<T.Page<T.User>> {
    return this.lookup.users(options)
  }

  browse(options?: { query?: string; cursor?: string }): Promise<T.Page<T.ChannelInfo>> {
    return this.lookup.browse(options)
  }

  directory(q: string, after?: string): Promise<T.Page<T.User>> {
    return this.lookup.sortedUsers('/api/v1/users/directory', { q, after })
  }

  members(channelId: string, after?: string, query?: string): Promise<T.Page<T.User>> {
    return this.lookup.members(channelId, query, after)
  }

  pins(channelId: string): T.Feed<T.Entry> {
    return this.feeds.pins(channelId)
  }

  async createChannel(channel: { name: string; topic?: string; private?: boolean }): Promise<T.Channel> {
    const made = await this.api.post<WireChannel>('/api/v1/channels', channel, { idempotent: false })
    return this.channelList.update([made])[0] as ChannelModel
  }

  async join(channelId: string): Promise<T.Channel> {
    await this.api.post(`${channelPath(channelId)}/join`).catch((err) => {
      // The channel may have become private. Non-members get no event for that.
      void this.channelList.fetch(channelId).catch(() => undefined)
      throw err
    })
    return this.channelList.request('GET', channelPath(channelId))
  }

  async leave(channelId: string, last = false): Promise<void> {
    await this.api.post(`${channelPath(channelId)}/leave`, {}, { query: { last: last || undefined } })
    this.channelList.onEvent({ type: 'channel', event: 'lost', channel_id: channelId })
  }

  async invite(channelId: string, userIds: readonly string[]): Promise<void> {
    await this.api.post(`${channelPath(channelId)}/members`, { user_ids: userIds })
    for (const t of this.timelines.of(channelId)) t.nonMembers = t.nonMembers.filter((u) => !userIds.includes(u.id))
  }

  async remove(channelId: string, userId: string): Promise<void> {
    await this.api.call('DELETE', `${channelPath(channelId)}/members/${encodeURIComponent(userId)}`)
  }

  mute(channelId: string, muted: boolean): Promise<void> {
    return this.inbox.mute(channelId, muted)
  }

  async updateChannel(channelId: string, change: Partial<T.ChannelSettings>): Promise<void> {
    await this.channelList.request('PATCH', channelPath(channelId), change)
  }

  async describe(channelId: string, text?: string): Promise<void> {
    const request = text === undefined ? { query: { purpose: true } } : { body: { purpose: text } }
    const got = await this.api.call<{ purpose?: string }>(
      request.body ? 'PATCH' : 'GET',
      channelPath(channelId),
      request,
    )
    this.channelList.getOrPlaceholder(channelId).description = got.purpose ?? ''
  }

  unreadMessages(channelId: string): T.Feed<T.Entry> {
    return this.feeds.unread(channelId)
  }

  markRead(channelId: string, messageId?: string): Promise<void> {
    return this.readState.markChannelRead(channelId, messageId)
  }

  markAllRead(): Promise<void> {
    return this.readState.markAllRead()
  }

  openDirect(userIds: readonly string[]): Promise<T.Channel> {
    // The server allows this request 45 s.
    return this.channelList.request('POST', '/api/v1/dms', { user_ids: userIds }, { timeoutMs: 50_000 })
  }

  async closeDirect(channelId: string): Promise<void> {
    // An unread conversation would stay in the list.
    if (this.channel(channelId)?.unread) await this.readState.markChannelRead(channelId)
    await this.channelList.request('POST', `${channelPath(channelId)}/close`, {})
  }

  browseDirects(after?: string): Promise<T.Page<T.Channel>> {
    return this.channelList.page('dms', { after })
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
    return this.notices.subscribe(listener)
  }
}

export function idOf(f: SessionInfo): string {
  return `${f.workspace.id}.${f.user.id}`
}

export function draftsOf(f: SessionInfo): string {
  return `parley:draft:${idOf(f)}:`
}
