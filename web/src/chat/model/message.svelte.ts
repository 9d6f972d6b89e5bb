import { tombstone } from './amend'
import { idempotencyKey } from './api'
import { parseBody, mentionsUser } from './body'
import type { MessageCache } from './cache'
import type { Inbox } from './inbox.svelte'
import { hasKeyword } from './keywords'
import type { Lookup } from './lookup'
import { Optimistic } from './optimistic.svelte'
import type { ParticipantLoader } from './participants'
import { messagePath } from './paths'
import { toApiError } from './problem'
import { spans } from './spans'
import type { Threads } from './threads.svelte'
import type { UserModel } from './user.svelte'
import type { Block, Message, MessageState, Reaction, Workspace } from './types'
import type { UserCache } from './users.svelte'
import type { Posted, WireMessage } from './wire'

/** The server's limit on participants per thread. */
const participantsMax = 5
const noFiles: Message['files'] = []

/** The parts of the workspace that a message reads and updates. */
export interface MessageDeps extends Pick<Workspace, 'api' | 'me' | 'user' | 'channel' | 'notifications'> {
  readonly cache: Pick<MessageCache, 'erase'>
  readonly inbox: Pick<Inbox, 'isSaved' | 'save'>
  readonly lookup: Pick<Lookup, 'linkChannels'>
  readonly threads: Pick<Threads, 'get' | 'isFollowing' | 'follow'>
  readonly userCache: Pick<UserCache, 'get' | 'groups' | 'namesVersion' | 'resolveUser' | 'resolveOrLoad'>
  readonly messages: {
    readonly participants: Pick<ParticipantLoader, 'load'>
    get(channelId: string, id: string): MessageModel | undefined
    fetch(channelId: string, id: string): Promise<MessageModel>
  }
  readonly readState: { markRead(m: MessageModel): void; markUnread(m: MessageModel): Promise<void> }
}

export class MessageModel implements Message {
  readonly key: string
  readonly channelId: string
  readonly author: UserModel
  readonly mine: boolean
  readonly threadRoot: string
  readonly imported: boolean
  /** The latest known state on the server. */
  wire: WireMessage
  /** True if the stream has skipped changes since the message was loaded. */
  stale = false
  state = $state<MessageState>('sent')
  problem = $state<string>()
  attachments = $state.raw<Message['attachments']>()
  retry = (): void => undefined
  discard = (): void => undefined
  readonly #ws: MessageDeps
  readonly #reacting = new Optimistic<boolean>()
  #parsed?: { text: string; names: number; body: Block[] }
  #participantIds = $state.raw<readonly string[]>([])
  /** The `#threadVersion` that `#participantIds` reflects, or for which it is loading. */
  #participantsVersion = 0
  #loadingParticipants = false
  #broadcastRoot = $state.raw<MessageModel>()
  #rootRequested = false

  constructor(ws: MessageDeps, m: WireMessage) {
    this.#ws = ws
    this.wire = $state.raw(m)
    this.mine = m.user_id === ws.me.id
    this.key = (this.mine && !m.broadcast_of && m.client_msg_id) || m.message_id
    this.channelId = m.channel_id
    this.author = ws.userCache.get(m.user_id)
    this.threadRoot = m.thread_root ?? ''
    this.imported = m.imported ?? false
  }

  get id() {
    return this.wire.message_id
  }
  /** The sequence number in the channel or thread, or 0 until the server acknowledges the message. */
  get seq() {
    return this.wire.seq
  }
  get time() {
    return Date.parse(this.wire.ts)
  }
  get text() {
    return this.wire.text
  }
  get files() {
    return this.wire.files ?? noFiles
  }
  get rich() {
    return this.wire.rich
  }
  get version() {
    return this.wire.version ?? 0
  }
  get edited() {
    return this.rich?.stream ? 0 : Date.parse(this.wire.edited_ts ?? '') || 0
  }
  get deleted() {
    return this.wire.deleted ?? false
  }
  get replyCount() {
    return this.wire.reply_count - (this.wire.deleted_reply_count ?? 0)
  }
  get lastReply() {
    return Date.parse(this.wire.last_reply_ts ?? '') || 0
  }
  /** Increases with each reply and each deletion of a reply. */
  get #threadVersion() {
    return this.wire.reply_count + (this.wire.deleted_reply_count ?? 0)
  }
  get participants() {
    const version = this.#threadVersion
    if (version !== this.#participantsVersion) void this.#loadParticipants(version)
    return this.#participantIds.map((id) => this.#ws.user(id))
  }
  get newReplies() {
    return (this.replyCount && this.#ws.threads.get(this.id)?.unread_count) ?? 0
  }
  get removedPreviews() {
    return this.wire.removed_previews ?? []
  }
  get pinnedBy() {
    return this.wire.pinned_by ? this.#ws.user(this.wire.pinned_by) : undefined
  }
  get saved() {
    return this.#ws.inbox.isSaved(this.id)
  }
  get following() {
    return this.#rootId !== '' && this.#ws.threads.isFollowing(this.channelId, this.#rootId)
  }
  get broadcast() {
    return this.wire.broadcast ?? false
  }
  get broadcastOf() {
    const reply = this.wire.broadcast_of
    return reply && { rootId: reply.thread_root, replyId: reply.message_id }
  }
  get broadcastRoot(): Message | undefined {
    if (this.broadcastOf && !this.#rootRequested) void this.#loadRoot()
    return this.#broadcastRoot
  }
  get #rootId() {
    return this.threadRoot || this.broadcastOf?.rootId || this.id
  }

  get canEdit(): boolean {
    return this.mine && this.canDelete && !!this.#ws.channel(this.channelId)?.canReply
  }

  get canDelete(): boolean {
    const c = this.#ws.channel(this.channelId)
    if (!c || c.archived || !this.id || this.deleted) return false
    return (this.mine && c.isMember) || (this.#ws.me.admin && !c.direct)
  }

  get body(): readonly Block[] {
    const { text } = this
    const users = this.#ws.userCache
    // Parse again once more usernames are known, because they decide what is a mention.
    const names = text.includes('@') ? users.namesVersion : 0
    if (this.#parsed?.text !== text || this.#parsed.names !== names)
      this.#parsed = { text, names, body: parseBody(text, users.resolveOrLoad) }
    return this.#parsed.body
  }

  /** True if the text mentions the user, one of their groups or the whole channel. */
  get namesMe(): boolean {
    const { me, userCache } = this.#ws
    return mentionsUser(this.text, me.id, userCache.resolveUser, userCache.groups.own)
  }

  /** True if the message can be unread: it is another user's, or the user has scheduled it to remind themselves. */
  get incoming(): boolean {
    if (!this.mine) return true
    if (!this.wire.client_msg_id?.startsWith('scheduled:')) return false
    const { me, userCache } = this.#ws
    return (
      this.#ws.channel(this.channelId)?.users[0]?.id === me.id ||
      spans(this.text).some((s) =>
        s.kind === 'name'
          ? s.names.map((name) => userCache.resolveUser(name)).find(Boolean) === me.id
          : s.kind === 'person' && s.id === me.id,
      )
    )
  }

  get mentionsMe(): boolean {
    if (this.imported) return false
    if (this.mine) return this.incoming
    const keywords = this.#ws.notifications.settings?.keywords ?? []
    return this.namesMe || (hasKeyword(this.text, keywords) && !this.#ws.channel(this.channelId)?.direct)
  }

  get reactions(): readonly Reaction[] {
    const me = this.#ws.me.id
    const all = new Map<string, Reaction>()
    for (const { name, count, user_ids } of this.wire.reactions ?? [])
      all.set(name, { name, count, userIds: user_ids, mine: user_ids.includes(me) })
    for (const { key: name, value: mine } of this.#reacting.all) {
      const was = all.get(name) ?? { count: 0, userIds: [], mine: false }
      if (was.mine === mine) continue
      const userIds = mine ? [...was.userIds, me] : was.userIds.filter((id) => id !== me)
      all.set(name, { name, count: was.count + (mine ? 1 : -1), userIds, mine })
    }
    return [...all.values()].filter((r) => r.count > 0)
  }

  /** Records the author of a reply before `wire` counts it, so that a new reply causes no request. */
  replied({ seq, user_id }: WireMessage): void {
    if (seq !== this.wire.reply_count + 1 || this.#participantsVersion !== this.#threadVersion) return
    if (this.#loadingParticipants) return
    this.#participantsVersion++
    this.#participantIds = [user_id, ...this.#participantIds.filter((id) => id !== user_id)].slice(0, participantsMax)
  }

  async #loadParticipants(version: number): Promise<void> {
    this.#participantsVersion = version
    this.#loadingParticipants = true
    const ids = await this.#ws.messages.participants.load(this.channelId, this.id).catch(() => undefined)
    if (this.#participantsVersion !== version) return
    this.#loadingParticipants = false
    if (ids) this.#participantIds = ids
    else this.#participantsVersion = -1 // the next read retries
  }

  async #loadRoot(): Promise<void> {
    const { messages } = this.#ws
    const known = messages.get(this.channelId, this.#rootId)
    this.#rootRequested = true
    const request = known && !known.stale ? known : messages.fetch(this.channelId, this.#rootId).catch(() => undefined)
    this.#broadcastRoot = await request
    this.#rootRequested = !!this.#broadcastRoot
  }

  acked({ message_id, seq, ts }: Posted): void {
    this.wire = { ...this.wire, message_id, seq, ts }
    this.state = 'sent'
    this.problem = undefined
  }

  async edit(text: string, version = this.version, removeFileIds: readonly string[] = []): Promise<void> {
    const body = {
      text: await this.#ws.lookup.linkChannels(text),
      version: version || undefined,
      remove_file_ids: removeFileIds.length > 0 ? removeFileIds : undefined,
    }
    try {
      await this.#amend('PATCH', '', body)
    } catch (err) {
      // Load the competing edit, so that the user can review it and try again.
      if (toApiError(err).kind === 'conflict') await this.#refetch()
      throw err
    }
  }

  async delete(): Promise<void> {
    await this.#ws.api.call('DELETE', messagePath(this.channelId, this.id))
    this.wire = tombstone(this.wire)
    await this.#ws.cache.erase(this.channelId, this.threadRoot, this.id)
  }

  react(name: string, on: boolean): Promise<void> {
    return this.#reacting.set(name, on, () =>
      this.#amend(on ? 'PUT' : 'DELETE', `/reactions/${encodeURIComponent(name)}`),
    )
  }

  removePreview(id: string): Promise<void> {
    return this.#amend('DELETE', `/previews/${encodeURIComponent(id)}`)
  }

  pin(on: boolean): Promise<void> {
    return this.#amend(on ? 'PUT' : 'DELETE', '/pin')
  }

  /** Sends an amendment, and fetches the result if the stream has not delivered it yet. */
  async #amend(method: string, suffix: string, body?: unknown): Promise<void> {
    const path = messagePath(this.channelId, this.id) + suffix
    const { rev } = await this.#ws.api.call<{ rev: number }>(method, path, { body, headers: idempotencyKey() })
    if ((this.wire.rev ?? 0) < rev) await this.#refetch()
  }

  async #refetch(): Promise<void> {
    await this.#ws.messages.fetch(this.channelId, this.id).catch(() => undefined)
  }

  save(on: boolean): Promise<void> {
    return this.#ws.inbox.save(this.channelId, this.id, on)
  }

  follow(on: boolean): Promise<void> {
    return this.#ws.threads.follow(this.channelId, this.#rootId, on)
  }

  markRead(): void {
    this.#ws.readState.markRead(this)
  }

  markUnread(): Promise<void> {
    return this.#ws.readState.markUnread(this)
  }
}
