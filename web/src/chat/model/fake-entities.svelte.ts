/** The users, channels, messages and account of the fake model. */
import { parseBody } from './body'
import type * as T from './types'

export class FakeUser implements T.User {
  presence = $state<T.Presence>('offline')
  status = $state<T.UserStatus>()
  displayName = $state('')
  title = $state('')
  pronouns = $state('')
  phone = $state('')
  timeZone = $state('')
  avatar = $state('')
  admin = $state(false)
  owner = $state(false)
  guest = $state(false)
  bot = false
  inactive = false
  known = true
  constructor(
    readonly id: string,
    readonly name: string,
    displayName: string,
  ) {
    this.displayName = displayName
  }
  get label() {
    return this.displayName || this.name
  }
}

export class FakeChannel implements T.Channel {
  name = $state('')
  topic = $state('')
  archived = $state(false)
  default = $state(false)
  announcement = $state(false)
  posters = $state<readonly string[]>([])
  isMember = $state(true)
  closed = $state(false)
  noAccess = $state(false)
  memberCount = $state(0)
  unread = $state(0)
  mentions = $state(0)
  muted = $state(false)
  hasDraft = $state(false)
  lastActivity = $state(0)
  created = Date.now() - 90 * 24 * 3_600_000
  users: readonly T.User[] = []
  all: FakeMessage[] = []
  lastRead = ''
  constructor(
    readonly me: T.User,
    readonly id: string,
    name: string,
    readonly isPrivate: boolean,
  ) {
    this.name = name
  }
  get private() {
    return this.isPrivate
  }
  get direct() {
    return this.users.length > 0
  }
  get deactivated() {
    const { users } = this
    return users.length > 0 && users.every((u) => u.inactive)
  }
  get canReply() {
    return this.isMember && !this.archived && !this.deactivated
  }
  get canPost() {
    return this.canReply && (!this.announcement || this.me.admin || this.posters.includes(this.me.id))
  }
  get editable(): (keyof T.ChannelSettings)[] {
    if (this.direct || this.me.guest) return []
    return this.me.admin ? ['name', 'topic', 'archived', 'default', 'announcement', 'posters'] : ['topic']
  }
}

export class FakeMessage implements T.Message {
  id = $state('')
  text = $state('')
  files = $state.raw<T.Message['files']>([])
  state = $state<T.MessageState>('sent')
  problem = $state<string>()
  replyCount = $state(0)
  newReplies = $state(0)
  lastReply = $state(0)
  time = $state(0)
  edited = $state(0)
  version = $state(1)
  deleted = $state(false)
  reactions = $state.raw<readonly T.Reaction[]>([])
  removedPreviews = $state.raw<readonly string[]>([])
  pinnedBy = $state.raw<T.User>()
  saved = $state(false)
  following = $state(false)
  broadcast = false
  broadcastOf: T.Message['broadcastOf']
  imported = false
  mentionsMe = false
  replies: FakeMessage[] = []
  retry = () => {}
  discard = () => {}
  constructor(
    readonly key: string,
    readonly channel: FakeChannel,
    readonly author: T.User,
    text: string,
    readonly threadRoot: string,
  ) {
    this.text = text
  }
  get channelId() {
    return this.channel.id
  }
  get mine() {
    return this.author === this.channel.me
  }
  get participants(): T.User[] {
    return [...new Set(this.replies.map((reply) => reply.author).reverse())].slice(0, 5)
  }
  get broadcastRoot(): T.Message | undefined {
    return this.channel.all.find((m) => m.id === this.broadcastOf?.rootId)
  }
  get body(): T.Block[] {
    return parseBody(this.text)
  }
  get canEdit() {
    return this.mine && this.canDelete
  }
  get canDelete() {
    return this.state === 'sent' && !this.deleted && (this.mine || this.channel.me.admin)
  }
  async edit(text: string, _version?: number, removeFileIds: readonly string[] = []) {
    const files = this.files.filter(({ id }) => !removeFileIds.includes(id))
    Object.assign(this, { text, files, edited: Date.now(), version: this.version + 1 })
  }
  async removePreview(id: string) {
    this.removedPreviews = [...this.removedPreviews, id]
  }
  async delete() {
    Object.assign(this, { text: '', files: [], deleted: true, reactions: [], pinnedBy: undefined, saved: false })
  }
  async react(name: string, on: boolean) {
    const me = this.channel.me.id
    const all = new Map(this.reactions.map((r) => [r.name, r]))
    const userIds = [...(all.get(name)?.userIds ?? []).filter((id) => id !== me), ...(on ? [me] : [])]
    all.set(name, { name, count: userIds.length, mine: on, userIds })
    this.reactions = [...all.values()].filter((r) => r.count > 0)
  }
  async pin(on: boolean) {
    this.pinnedBy = on ? this.channel.me : undefined
  }
  async save(on: boolean) {
    this.saved = on
  }
  async follow(on: boolean) {
    this.following = on
  }
  markRead() {
    const root = this.channel.all.find((m) => m.id === this.threadRoot)
    if (root) root.newReplies = 0
    else Object.assign(this.channel, { unread: 0, mentions: 0 })
  }
  async markUnread() {
    this.channel.unread = this.channel.all.filter((m) => m.id >= this.id).length
  }
}

export class FakeAccount implements T.Account {
  preferences = $state.raw<T.Preferences>({ enterSends: true })
  dnd = $state.raw<T.DoNotDisturb>({ active: false, snoozeUntil: 0 })
  away = $state(false)
  constructor(readonly me: FakeUser) {}
  async setPreferences(change: Partial<T.Preferences>) {
    this.preferences = { ...this.preferences, ...change }
  }
  async updateProfile(change: Partial<T.Profile>) {
    Object.assign(this.me, change)
  }
  async setAvatar(picture: File | undefined) {
    this.me.avatar = picture ? 'F1' : ''
  }
  async setStatus(status: T.UserStatus | undefined) {
    this.me.status = status
  }
  async setAway(away: boolean) {
    this.away = away
    this.me.presence = away ? 'away' : 'online'
  }
  async snooze(until: number) {
    this.dnd = { ...this.dnd, active: until > 0, snoozeUntil: until }
    this.me.presence = until > 0 ? 'dnd' : 'online'
  }
  async setSchedule(schedule: T.Schedule | undefined) {
    this.dnd = { ...this.dnd, schedule }
  }
}

export function fakeFeed<E>(items: () => E[]): T.Feed<E> {
  return {
    get items() {
      return items()
    },
    loading: false,
    hasMore: false,
    more: async () => {},
    reload: async () => {},
  }
}
