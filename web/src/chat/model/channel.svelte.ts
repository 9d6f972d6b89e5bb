import { may } from './permissions'
import type { Row } from './store'
import type { Channel, ChannelSettings, User, Workspace } from './types'
import type { WireChannel, WireReadState } from './wire'

/** A channel as stored in IndexedDB. */
export interface ChannelRow extends Row {
  info: WireChannel
  unread: number
  mentions: number
  lastRead: string
  readVersion?: number
  muted: boolean
  lastActivity: number
  marks: [string, string][]
}

/** The parts of the workspace that a channel reads. */
export interface ChannelDeps extends Pick<Workspace, 'me' | 'permissions' | 'user'> {
  readonly inbox: { isMuted(channelId: string): boolean }
}

export class ChannelModel implements Channel {
  /** Undefined until the channel's metadata has loaded. */
  info = $state.raw<WireChannel>()
  /** The latest change of the topic that the stream has delivered. */
  topicChange = $state.raw<{ topic: string; by?: string }>()
  description = $state<string>()
  noAccess = $state(false)
  unread = $state(0)
  /** The number of unread mentions in top-level messages. */
  topLevelMentions = $state(0)
  /** The number of threads with unread replies, and of the unread mentions in them. `Threads` maintains both. */
  unreadThreads = $state(0)
  threadMentions = $state(0)
  /** A mute that an earlier client stored in this browser, until it is uploaded. */
  mutedLocally = $state(false)
  hasDraft = $state(false)
  lastActivity = $state(0)
  /** The ID of the last read message. */
  lastRead = ''
  readVersion = 0
  /** Whether this page has received a read state from the server. */
  hasReadState = false
  /** Read positions that the server has not acknowledged, by thread root ID ('' for the channel itself). */
  marks = new Map<string, string>()
  /** When the last message from another user arrived, by the local clock. */
  lastReceivedAt = 0
  /** The JSON of the last saved row, used to skip redundant writes. */
  #savedJson = ''
  readonly #ws: ChannelDeps

  constructor(
    ws: ChannelDeps,
    readonly id: string,
  ) {
    this.#ws = ws
  }

  get name() {
    return this.direct ? this.users.map((u) => u.label).join(', ') : (this.info?.name ?? '')
  }
  get topic() {
    return this.info?.topic ?? ''
  }
  get private() {
    return this.info?.private ?? false
  }
  get isMember() {
    return this.info?.is_member ?? false
  }
  get memberCount() {
    return this.info?.member_count ?? 0
  }
  get archived() {
    return this.info?.archived ?? false
  }
  get default() {
    return this.info?.default ?? false
  }
  get announcement() {
    return this.info?.announcement ?? false
  }
  get posters() {
    return this.info?.posters ?? []
  }
  get bookmarksVersion() {
    return this.info?.bookmarks_version
  }
  get closed() {
    return this.info?.closed ?? false
  }
  get created() {
    return Date.parse(this.info?.created_ts ?? '') || 0
  }
  get direct() {
    return !!this.info?.kind
  }
  /** Whether the stream delivers the channel's changes. */
  get live() {
    return this.isMember && !this.closed
  }
  /** Whether the sidebar lists it. The server closes conversations beyond its limit, also unread ones. */
  get listed() {
    return this.isMember && (this.direct ? !this.closed || this.unread > 0 : !this.archived)
  }
  get muted() {
    return this.mutedLocally || this.#ws.inbox.isMuted(this.id)
  }
  get replyMentions() {
    return this.isMember ? this.threadMentions : 0
  }
  get mentions() {
    return (this.direct && !this.muted ? this.unread : this.topLevelMentions) + this.replyMentions
  }
  get topicAuthor() {
    const change = this.topicChange
    return change?.by && change.topic === this.topic ? this.#ws.user(change.by) : undefined
  }
  get deactivated() {
    const { users } = this
    return users.length > 0 && users.every((u) => u.inactive)
  }
  get canReply() {
    return this.isMember && !this.archived && !this.deactivated
  }
  get canPost() {
    const { me } = this.#ws
    return this.canReply && (!this.announcement || me.admin || this.posters.includes(me.id))
  }

  get users(): readonly User[] {
    const ids = this.info?.user_ids ?? []
    return ids.filter((id) => ids.length === 1 || id !== this.#ws.me.id).map((id) => this.#ws.user(id))
  }

  /** Mirrors the permissions in docs/api/channels.md. */
  get editable(): (keyof ChannelSettings)[] {
    const { me } = this.#ws
    if (this.direct || this.noAccess || me.guest || (!this.isMember && !me.admin)) return []
    const manager = me.admin || this.info?.created_by === me.id
    const active = !this.archived
    const allowed: Record<keyof ChannelSettings, boolean> = {
      name: manager,
      topic: active && (manager || this.canPost) && may(this.#ws, 'change_topics', manager),
      archived: (manager || !this.announcement) && may(this.#ws, 'archive_channels', manager),
      default: active && me.admin && !this.private,
      announcement: active && manager,
      posters: active && manager,
    }
    return (Object.keys(allowed) as (keyof ChannelSettings)[]).filter((name) => allowed[name])
  }

  /** Applies the server's read state unless it is behind the local one. Only a new version moves the position back. */
  applyReadState(s: WireReadState): void {
    const [last, version] = [s.last_read_message_id ?? '', s.read_version ?? 0]
    this.hasReadState = true
    if (version < this.readVersion || (version === this.readVersion && last < this.lastRead)) return
    if (version > this.readVersion) this.marks.delete('')
    this.readVersion = version
    this.lastRead = last
    this.unread = s.unread_count
    this.topLevelMentions = s.mention_count - (s.reply_mention_count ?? 0)
  }

  /** Discards the local read position and unsent marks, so that the server's next read state applies. */
  forgetReadState(): void {
    this.marks.clear()
    Object.assign(this, { lastRead: '', readVersion: 0 })
  }

  restore(r: ChannelRow): this {
    const { info, unread, mentions: topLevelMentions, lastRead, readVersion = 0, muted: mutedLocally, lastActivity } = r
    this.#savedJson = JSON.stringify(r)
    this.marks = new Map(r.marks)
    return Object.assign(this, { info, unread, topLevelMentions, lastRead, readVersion, mutedLocally, lastActivity })
  }

  /** Returns the row to save, or undefined if it has not changed since the last save. */
  row(): ChannelRow | undefined {
    const {
      id,
      info,
      unread,
      topLevelMentions: mentions,
      lastRead,
      readVersion,
      mutedLocally: muted,
      lastActivity,
    } = this
    if (!info) return undefined
    const row = { id, info, unread, mentions, lastRead, readVersion, muted, lastActivity, marks: [...this.marks] }
    const text = JSON.stringify(row)
    if (text === this.#savedJson) return undefined
    this.#savedJson = text
    return row
  }
}
