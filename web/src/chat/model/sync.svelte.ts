import type { AccountModel } from './account.svelte'
import type { Api } from './api'
import type { AppsModel } from './apps.svelte'
import { tailId, type MessageCache } from './cache'
import type { ChannelNoticesModel } from './channel-notices.svelte'
import type { Channels } from './channels.svelte'
import type { CommandsModel } from './commands.svelte'
import type { CustomEmojiModel } from './custom-emoji.svelte'
import type { DraftSync } from './draft-sync'
import type { Feeds } from './feeds.svelte'
import type { FilesModel } from './files'
import type { Inbox } from './inbox.svelte'
import type { Lookup } from './lookup'
import type { Messages } from './messages'
import type { Notices } from './notices.svelte'
import { settingsMaxAgeMs } from './notifications.svelte'
import type { Outbox } from './outbox.svelte'
import type { PermissionCache } from './permission-cache.svelte'
import type { PresenceSubscription } from './presence'
import type { ReadState } from './readstate'
import type { RecoveryModel } from './recovery.svelte'
import type { Listener, Stream } from './stream'
import type { Threads } from './threads.svelte'
import type { Timelines } from './timelines.svelte'
import type { Status, Workspace } from './types'
import type { UserCache } from './users.svelte'
import {
  isMessageChange,
  userCursor,
  type Change,
  type ChannelChange,
  type Hello,
  type MessageChange,
  type WorkspaceSettings,
} from './wire'

/** Shorter disconnects are not shown to the user. Messages are queued and sent after reconnecting. */
const disconnectGraceMs = 3_000
/** The maximum number of changes to replay per channel and in total. Channels over a limit are reloaded when opened. */
const maxReplayPerChannel = 500
const maxReplayTotal = 5_000
/** How often to check whether the failover key needs renewal. */
const keyCheckIntervalMs = 5 * 60_000
/** A new retention period causes a burst of events, which share one reload per this interval. */
const expiryBatchMs = 500
/** The longest time that the read states of a new connection wait for the remaining ones. */
const readStateBatchMs = 250
const earlyChangesMax = 100

interface Deps extends Pick<Workspace, 'me' | 'notifications' | 'retention'> {
  applySettings(settings: WorkspaceSettings): void
  readonly api: Pick<Api, 'renewKey'>
  readonly account: Pick<AccountModel, 'apply'>
  readonly apps: Pick<AppsModel, 'invalidate' | 'of' | 'onEvent'>
  readonly cache: Pick<MessageCache, 'revs' | 'clear' | 'drop' | 'erase' | 'keep' | 'putSingle' | 'recordChange'>
  readonly channelList: Pick<Channels, 'getOrPlaceholder' | 'load' | 'markDirty' | 'onEvent' | 'setMemberships'>
  readonly channelNotices: Pick<ChannelNoticesModel, 'invalidate' | 'onConnected'>
  readonly commands: Pick<CommandsModel, 'onEphemeral'>
  readonly emoji: Pick<CustomEmojiModel, 'invalidate'>
  readonly draftSync: Pick<DraftSync, 'load' | 'onRemote'>
  readonly feeds: Pick<Feeds, 'invalidate' | 'onEvent' | 'onMention'>
  readonly files: Pick<FilesModel, 'invalidate' | 'onEvent'>
  readonly inbox: Pick<Inbox, 'load' | 'onEvent'>
  readonly lookup: Pick<Lookup, 'onMembersChanged'>
  readonly messages: Pick<Messages, 'apply' | 'erase' | 'expire' | 'intern' | 'invalidate'>
  readonly notices: Pick<Notices, 'onEvent' | 'onMessage' | 'onThreadState'>
  readonly outbox: Pick<Outbox, 'drain' | 'dropAcked'>
  readonly permissions: Pick<PermissionCache, 'load' | 'onEvent'>
  readonly presence: Pick<PresenceSubscription, 'apply' | 'resend'>
  readonly readState: Pick<
    ReadState,
    | 'awaits'
    | 'invalidate'
    | 'loadClosed'
    | 'onEvent'
    | 'onHello'
    | 'onInbox'
    | 'onMessage'
    | 'recount'
    | 'resend'
    | 'scheduleRefetch'
  >
  readonly recovery: Pick<RecoveryModel, 'onHello'>
  readonly stream: Pick<Stream, 'rev' | 'start' | 'stop'>
  readonly threads: Pick<Threads, 'invalidate' | 'unread'>
  readonly timelines: Pick<Timelines, 'all' | 'of' | 'onMessage' | 'onTyping' | 'setStatus'>
  readonly userCache: Pick<UserCache, 'groups' | 'presence' | 'refresh' | 'retry' | 'update'>
}

/** Runs a workspace's stream, tracks its status and routes its events to the other parts of the model. */
export class Sync implements Listener {
  #status = $state<Status>('starting')
  /** True between the browser's `offline` and `online` events. */
  browserOffline = $state(false)
  outage = $state('')
  connections = $state(0)
  #disconnectTimer?: ReturnType<typeof setTimeout>
  #keyTimer?: ReturnType<typeof setInterval>
  /** The latest retention cutoff of each channel that waits for its reload. */
  readonly #expiring = new Map<string, number>()
  /** The changes that arrived before their conversation's `gained` event, which caches them. */
  #earlyChanges: MessageChange[] = []
  /** A new connection receives a frame per channel. Applying each at once would update the page as many times. */
  #readStates: Change[] = []
  #readStateTimer?: ReturnType<typeof setTimeout>

  constructor(readonly ws: Deps) {}

  get status(): Status {
    return this.browserOffline && this.#status !== 'signedout' ? 'offline' : this.#status
  }

  start(hasCachedData: boolean): void {
    if (hasCachedData) this.#status = 'online'
    this.setConnected(false)
    this.#keyTimer = setInterval(() => void this.ws.api.renewKey().catch(() => undefined), keyCheckIntervalMs)
    this.ws.stream.start()
  }

  stop(): void {
    this.#applyReadStates()
    clearTimeout(this.#disconnectTimer)
    clearInterval(this.#keyTimer)
    this.ws.stream.stop()
  }

  onOutage(reason: string): void {
    this.outage = reason
  }

  onSessionEnded(): void {
    this.stop()
    this.#status = 'signedout'
    void this.ws.cache.clear().catch(() => undefined) // the next start repeats this
  }

  hello(hello: Hello): Map<string, number> {
    const { cache, stream, channelList, readState } = this.ws
    this.#applyReadStates()
    this.ws.recovery.onHello(hello.urev)
    readState.onHello(hello.channels.map((c) => c.id))
    const cursors = new Map([[userCursor, hello.urev]])
    let sum = 0
    let skipped = false
    // Spend the replay budget on cached channels first.
    const kept = (id: string) => (cache.revs.has(id) ? 0 : 1)
    for (const { id, rev } of [...hello.channels].sort((a, b) => kept(a.id) - kept(b.id))) {
      const at = cache.revs.get(id) ?? stream.rev(id)
      const behind = at === undefined ? 0 : rev - at
      if (at !== undefined && behind >= 0 && behind <= maxReplayPerChannel && sum + behind <= maxReplayTotal) {
        sum += behind
        cursors.set(id, at)
        continue
      }
      cursors.set(id, rev)
      if (at !== undefined) cache.drop(id)
      skipped ||= at !== undefined
      this.#reload(id)
    }
    // The cache cannot follow deletions in channels that are not on the stream.
    for (const id of [...cache.revs.keys()]) if (!cursors.has(id)) cache.drop(id)
    void channelList.setMemberships(new Set(hello.channels.map((c) => c.id)), skipped).catch(() => undefined)
    const listChanged = hello.urev !== stream.rev(userCursor)
    this.ws.channelNotices.onConnected(listChanged || skipped)
    // A closed conversation can only get messages by reopening, which advances urev.
    if (listChanged) void readState.loadClosed().catch(() => undefined)
    return cursors
  }

  /** Reloads the messages in memory of a channel whose earlier changes the stream will not deliver. */
  #reload(channelId: string): void {
    const { messages, outbox, readState, timelines } = this.ws
    messages.invalidate(channelId)
    readState.invalidate(channelId)
    outbox.dropAcked(channelId)
    for (const t of timelines.of(channelId)) t.invalidate()
  }

  setConnected(live: boolean): void {
    if (!live) {
      this.#disconnectTimer ??= setTimeout(() => {
        this.#status = 'reconnecting'
        this.browserOffline = !navigator.onLine
      }, disconnectGraceMs)
      return
    }
    clearTimeout(this.#disconnectTimer)
    this.#disconnectTimer = undefined
    this.#status = 'online'
    this.browserOffline = false
    this.outage = ''
    const { ws } = this
    void ws.outbox.drain()
    ws.readState.resend()
    ws.presence.resend()
    ws.userCache.retry()
    // On later connections, the presence subscription reports whether the user's profile or role has changed.
    if (this.connections++ === 0) void ws.userCache.refresh(ws.me.id)
    ws.threads.invalidate()
    ws.emoji.invalidate()
    ws.apps.invalidate()
    ws.feeds.invalidate()
    ws.files.invalidate()
    // The user's keywords and groups decide which messages are mentions.
    const loads = [ws.notifications.load(settingsMaxAgeMs), ws.userCache.groups.load(settingsMaxAgeMs)]
    void Promise.allSettled(loads).then(() => ws.readState.recount())
    void ws.permissions.load()
    void ws.draftSync.load().catch(() => undefined)
    void ws.api.renewKey().catch(() => undefined)
    for (const t of ws.timelines.all) t.retry()
  }

  change(e: Change, replayed: boolean): void {
    if (e.type === 'read_state' && this.ws.readState.awaits(e.channel_id)) {
      this.#readStates.push(e)
      this.#readStateTimer ??= setTimeout(() => this.#applyReadStates(), readStateBatchMs)
      return
    }
    this.#applyReadStates()
    this.#apply(e, replayed)
  }

  #applyReadStates(): void {
    clearTimeout(this.#readStateTimer)
    this.#readStateTimer = undefined
    for (const e of this.#readStates.splice(0)) this.#apply(e, false)
  }

  #apply(e: Change, replayed: boolean): void {
    const { ws } = this
    ws.feeds.onEvent(e)
    ws.files.onEvent(e)
    ws.notices.onEvent(e)
    if (isMessageChange(e)) return this.#message(e, replayed)
    switch (e.type) {
      case 'channel':
        return this.#channel(e, replayed)
      case 'read_state':
        return ws.readState.onEvent(e)
      case 'inbox':
        ws.inbox.onEvent(e)
        return ws.readState.onInbox()
      case 'draft':
        return ws.draftSync.onRemote(e)
      case 'thread_state':
        ws.inbox.onEvent(e)
        return ws.notices.onThreadState(e.thread_root)
      case 'ephemeral':
        return ws.commands.onEphemeral(e)
      case 'modals':
      case 'app_home':
        return ws.apps.onEvent(e.type)
      case 'emoji_changed':
        return ws.emoji.invalidate()
      case 'thread_status':
        return ws.timelines.setStatus(e.channel_id, e.thread_root, e.user_id, e.status)
      case 'typing':
        return ws.timelines.onTyping(tailId(e.channel_id, e.thread_root ?? ''), e.user_id)
      case 'presence':
        return ws.userCache.presence(e.status, e.user_id)
      case 'presence_batch':
        return ws.presence.apply(e.users)
      case 'presence_settings':
        return ws.account.apply(e)
      case 'mentions_changed':
        return void Promise.allSettled([ws.notifications.load(), ws.userCache.groups.load()]).then(() =>
          ws.readState.scheduleRefetch(),
        )
      case 'permissions_changed':
        return ws.permissions.onEvent(e.permissions)
      case 'workspace_changed':
        return ws.applySettings(e.workspace)
      case 'purpose_changed':
        return void (ws.channelList.getOrPlaceholder(e.channel_id).description = e.purpose)
      case 'channel_notices_changed':
        return ws.channelNotices.invalidate()
      case 'user_updated':
        return void ws.apps.of(ws.userCache.update([e.user])[0])
      case 'messages_expired':
        return this.#scheduleExpiry(e.channel_id, Date.parse(e.before_ts))
      case 'reset':
        ws.cache.drop(e.channel_id)
        this.#reload(e.channel_id)
        ws.feeds.invalidate()
        ws.files.invalidate()
        ws.channelNotices.invalidate()
        return void ws.channelList.load().catch(() => undefined)
      default: {
        // Never store a cursor past a change that only a later client can apply.
        const { channel_id, rev } = e as { channel_id?: string; rev?: number }
        if (channel_id && rev) ws.cache.drop(channel_id)
      }
    }
  }

  #message(e: MessageChange, replayed: boolean): void {
    const { ws } = this
    const c = ws.channelList.getOrPlaceholder(e.channel_id)
    if (c.noAccess) return
    ws.cache.recordChange(c.id, e.rev, e)
    if (!c.live) this.#earlyChanges = [...this.#earlyChanges.slice(1 - earlyChangesMax), e]
    ws.messages.apply(e)
    if (e.type === 'message_deleted') void ws.cache.erase(c.id, e.thread_root ?? '', e.message_id)
    if (e.type !== 'message') return
    const m = ws.messages.intern(e.message)
    const mention = m.mentionsMe && !m.broadcastOf
    if (c.live && (c.direct || mention)) this.#keep(e)
    ws.timelines.onMessage(m, replayed)
    if (!m.threadRoot) c.lastActivity = Math.max(c.lastActivity, m.time)
    ws.channelList.markDirty(c)
    if (!m.incoming || m.imported || m.deleted) return
    void ws.notices.onMessage(m)
    // The server counts replies, and it sends totals after catch-up.
    if (m.threadRoot || replayed) return
    ws.readState.onMessage(m, c, mention)
    if (mention) ws.feeds.onMention(m, c)
  }

  /** Caches a change for offline reading, also if the user has never opened its conversation. */
  #keep(e: MessageChange): void {
    const { cache, messages } = this.ws
    cache.keep(e)
    if (e.type === 'message' && !e.message.broadcast_of && messages.intern(e.message).mentionsMe)
      cache.putSingle('mentions', e.message, e.rev)
  }

  #channel(e: ChannelChange, replayed: boolean): void {
    const { ws } = this
    if (e.rev) ws.cache.recordChange(e.channel_id, e.rev)
    const c = ws.channelList.getOrPlaceholder(e.channel_id)
    const { archived, noAccess } = c
    const direct = c.direct || !!e.channel?.kind
    if (e.settings ? e.settings.archived !== archived : e.urev && !direct) ws.channelNotices.invalidate()
    ws.channelList.onEvent(e, replayed)
    if (e.user_ids) ws.lookup.onMembersChanged(e.channel_id)
    if (e.event === 'lost' || e.event === 'gained') ws.cache.drop(e.channel_id)
    if (e.event !== 'gained') return
    const early = this.#earlyChanges.filter((change) => change.channel_id === c.id)
    this.#earlyChanges = this.#earlyChanges.filter((change) => change.channel_id !== c.id)
    if (direct && early.at(-1)?.rev === ws.stream.rev(c.id)) for (const change of early) this.#keep(change)
    this.#reload(e.channel_id)
    ws.feeds.invalidate()
    // The stream delivers every message of a conversation from when it opens, so the client counts them itself.
    if (noAccess || !direct) ws.readState.scheduleRefetch()
  }

  #scheduleExpiry(channelId: string, before: number): void {
    this.ws.cache.drop(channelId)
    if (!this.#expiring.has(channelId)) setTimeout(() => this.#expire(channelId), expiryBatchMs)
    this.#expiring.set(channelId, before)
  }

  /** Discards the messages that the retention period has removed, and reloads the others. */
  #expire(channelId: string): void {
    const { ws } = this
    const before = this.#expiring.get(channelId) ?? 0
    this.#expiring.delete(channelId)
    ws.cache.drop(channelId)
    ws.messages.expire(channelId, before)
    ws.messages.invalidate(channelId)
    for (const t of ws.timelines.of(channelId)) t.expire(before)
    ws.feeds.invalidate()
    ws.files.invalidate()
    ws.readState.scheduleRefetch()
    if (ws.threads.unread.some((t) => t.channel_id === channelId)) void ws.inbox.load().catch(() => undefined)
    if (ws.retention.get(channelId)) void ws.retention.load(channelId).catch(() => undefined)
  }

  /** Removes a channel's messages from memory and from the cache. */
  onAccessLost(channelId: string): void {
    const { cache, messages, outbox, timelines } = this.ws
    cache.drop(channelId)
    messages.erase(channelId)
    outbox.dropAcked(channelId)
    for (const t of timelines.of(channelId)) t.clear()
  }
}
