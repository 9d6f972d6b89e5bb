import { SvelteMap } from 'svelte/reactivity'
import { parseBody } from './body'
import { FakeAccount, FakeChannel, fakeFeed, FakeMessage, FakeUser } from './fake-entities.svelte'
import { FakeSections } from './fake-sections.svelte'
import { FakeAttachments, FakeFiles, FakeNotifications, FakeRetention, sampleFiles } from './fake-settings.svelte'
import { translatedError } from './problem'
import type * as T from './types'

/**
 * Returns an in-memory fake of the model for UI development and tests. It makes no network requests. `size` sets the
 * number of users, channels and messages to generate.
 */
export function openFakeApp(size: Partial<Size> = {}): T.App {
  return new FakeApp({ users: 30, channels: 12, messages: 400, ...size })
}

interface Size {
  users: number
  channels: number
  /** Messages per channel. */
  messages: number
}

const minute = 60_000
const page = 50

const names = 'ann bob carla dimitri eszter farid grace hiro ines jonas kemal lucia mei noah olga priya'.split(' ')
const channelNames =
  'general random deploys design incidents support lunch billing search-infra mobile hiring books'.split(' ')
const sentences = [
  'Morning! Is the *release* still planned for today?',
  'I saw the same thing on staging, `GET /api/v1/unread` takes 40 ms there.',
  '```\nfunc main() {\n\tfmt.Println("hello")\n}\n```',
  '> Does anybody know who owns this?\nI do.',
  'See <https://example.org/report?week=12|last week’s report>, page 3',
  'Thanks :tada:',
  'שלום לכולם, אפשר להתחיל בעוד חמש דקות?',
  'Could <@U0001|bob> have a look at <#C0003|design>?',
  'Quick summary of yesterday’s incident: we first suspected a cold cache, then the one-minute outage of the ' +
    'search index, but the root cause turned out to be clock skew on one host, which started on Tuesday. ' +
    'We would never have caught it without the new dashboards, so thanks to everyone who helped build them.',
]

const noServer = () => Promise.reject(translatedError('offline', 'the demo has no server'))

const demoGet = <R>(path: string): Promise<R> =>
  path === '/api/v1/admin/calls'
    ? Promise.resolve({ link_template: 'https://meet.example.com/{room}' } as R)
    : noServer()

class FakeTimeline implements T.ChannelTimeline, T.Thread {
  loading = false
  atBottom = true
  watched = true
  holdAt = ''
  nextUnread = ''
  from = $state(0)
  to = $state(0)
  typists = $state<T.User[]>([])
  botStatus = ''
  nonMembers = $state.raw<readonly T.User[]>([])
  #draft = $state('')
  attachments = new FakeAttachments()
  broadcast = $state(false)
  version = $state(0)
  firstUnread = ''
  constructor(
    readonly workspace: FakeWorkspace,
    readonly channel: FakeChannel,
    readonly all: FakeMessage[],
    readonly root: FakeMessage | undefined,
  ) {
    this.to = all.length
    this.from = Math.max(0, this.to - page)
    const read = all.findIndex((m) => m.id === channel.lastRead)
    if (!root && channel.unread > 0) this.firstUnread = all[read + 1]?.id ?? ''
  }
  get items(): T.Message[] {
    void this.version
    if (this.channel.noAccess) return []
    return this.all.slice(this.from, this.to).filter((m) => !m.deleted || m.replyCount > 0)
  }
  get atStart() {
    return this.from === 0
  }
  get atEnd() {
    void this.version
    return this.to >= this.all.length
  }
  get draft() {
    return this.#draft
  }
  set draft(text: string) {
    this.#draft = text
    if (!this.root) this.channel.hasDraft = text.trim() !== ''
  }
  async older() {
    await simulateLatency()
    this.from = Math.max(0, this.from - page)
    this.to = Math.min(this.to, this.from + 6 * page)
  }
  async newer() {
    await simulateLatency()
    this.to = Math.min(this.all.length, this.to + page)
    this.from = Math.max(this.from, this.to - 6 * page)
  }
  async toEnd() {
    await simulateLatency()
    this.to = this.all.length
    this.from = Math.max(0, this.to - page)
  }
  async reload() {}
  show(index: number) {
    this.from = Math.max(0, index - page / 2)
    this.to = Math.min(this.all.length, this.from + page)
  }
  add(m: FakeMessage) {
    const follows = this.atEnd
    this.all.push(m)
    if (follows) this.to = this.all.length
    this.version++
    this.channel.lastActivity = m.time
    if (this.root) this.root.replyCount++
  }
  /** Posts a message. Text that starts with "fail" is rejected, to demonstrate the error state. */
  post(text: string, { broadcast = false, attach = false }: T.PostOptions = {}) {
    const ws = this.workspace
    const m = ws.message(this.channel, ws.me, text, this.root?.id ?? '', Date.now())
    if (attach) {
      m.files = this.attachments.items.flatMap((upload) => upload.file ?? [])
      this.attachments.items = []
    }
    if (broadcast) ws.open(this.channel.id).add(ws.broadcast(m))
    // Priya is treated as a non-member of every channel.
    this.nonMembers = text.includes('@priya') ? [ws.user('U0015')] : []
    const id = m.id
    m.id = ''
    const send = () => {
      m.state = 'sending'
      m.problem = undefined
      setTimeout(() => {
        if (text.startsWith('fail')) {
          m.state = 'failed'
          m.problem = 'the server rejected the message'
        } else {
          m.id = id
          m.state = 'sent'
        }
      }, 600)
    }
    m.retry = send
    m.discard = () => {
      this.all.splice(this.all.indexOf(m), 1)
      this.to = Math.min(this.to, this.all.length)
      this.version++
    }
    this.add(m)
    send()
  }
  typing() {}
  hasUnreadBefore = () => false
  async toUnread() {}
  markSeen(_firstId: string, lastId: string) {
    this.markRead(lastId)
  }
  markRead(messageId: string) {
    if (this.root) {
      this.root.newReplies = 0
      return
    }
    this.channel.lastRead = messageId
    const at = this.all.findIndex((m) => m.id === messageId)
    this.channel.unread = Math.min(this.channel.unread, this.all.length - 1 - at)
    if (this.channel.unread === 0) this.channel.mentions = 0
  }
}

class FakeWorkspace implements T.Workspace {
  status = $state<T.Status>('online')
  outage = $state('')
  icon = $state<string>()
  callsOff = $state<boolean>()
  all = $state<FakeChannel[]>([])
  userCache = new Map<string, FakeUser>()
  rooms = new SvelteMap<string, FakeTimeline>()
  listeners = new Set<(notice: T.Notice) => void>()
  count = 0
  me: FakeUser
  account: FakeAccount
  session = 'S1'
  api = { get: demoGet, post: noServer, call: noServer }
  upload = noServer
  notifications = new FakeNotifications()
  retention = new FakeRetention()
  files = new FakeFiles((channelId) =>
    this.entries((m) => m.channelId === channelId).flatMap(({ message }) =>
      message.files.map((file) => ({ file, author: message.author, time: message.time, message })),
    ),
  )
  constructor(
    readonly id: string,
    readonly slug: string,
    readonly name: string,
    size: Size,
  ) {
    for (let i = 0; i < size.users; i++) {
      const name = names[i % names.length]! + (i < names.length ? '' : `-${Math.floor(i / names.length) + 1}`)
      const id = `U${String(i).padStart(4, '0')}`
      const p = new FakeUser(id, name, name[0]!.toUpperCase() + name.slice(1))
      p.presence = (['online', 'away', 'offline'] as const)[i % 3]!
      if (i === 3) p.presence = 'dnd'
      if (i === 1) p.status = { text: 'Reviewing the release', emoji: 'eyes', expires: 0 }
      p.title = ['Engineering manager', 'Site reliability engineer', ''][i % 3]!
      p.timeZone = ['Europe/Berlin', 'America/Los_Angeles', ''][i % 3]!
      this.userCache.set(id, p)
    }
    const users = [...this.userCache.values()]
    this.me = users[0]!
    this.me.admin = this.me.owner = true
    this.account = new FakeAccount(this.me)
    for (let i = 0; i < size.channels; i++) {
      const c = new FakeChannel(
        this.me,
        `C${String(i).padStart(4, '0')}`,
        channelNames[i % channelNames.length]! +
          (i < channelNames.length ? '' : `-${Math.floor(i / channelNames.length) + 1}`),
        i % 5 === 4,
      )
      c.topic = i % 3 === 0 ? 'Company news' : ''
      c.memberCount = size.users - i
      for (let n = 0; n < size.messages; n++) {
        const author = users[(n * 7 + Math.floor(n / 3)) % users.length]!
        const time = Date.now() - (size.messages - n) * 23 * minute
        const m = this.message(c, author, sentences[(n * 5 + i) % sentences.length]!, '', time)
        c.all.push(m)
        if (n % 9 === 8) {
          for (let r = 0; r < 4; r++)
            m.replies.push(this.message(c, users[(n + r) % users.length]!, `Reply ${r + 1}`, m.id, time + r * minute))
          m.replyCount = 4
          m.lastReply = time + 4 * minute
        }
      }
      c.unread = [0, 3, 0, 14, 0, 0, 120][i % 7]!
      c.mentions = i % 7 === 3 ? 2 : 0
      c.lastRead = c.all.at(-1 - c.unread)?.id ?? ''
      c.lastActivity = c.all.at(-1)?.time ?? 0
      this.all.push(c)
    }
    if (size.messages > 0 && size.channels > 1) this.addSamples(this.all[1]!)
    if (size.messages > 0 && size.channels > 2) this.addFiles(this.all[2]!)
  }
  addFiles(c: FakeChannel) {
    const { photo, tall, report, long } = sampleFiles
    const add = (author: string, text: string, files: T.Message['files']) =>
      c.all.push(Object.assign(this.message(c, this.user(author), text, '', Date.now() - minute), { files }))
    this.userCache.get('U0002')!.avatar = tall.id
    add('U0002', '', [{ ...photo, id: 'F5', name: 'view.jpg' }])
    add('U0001', 'Photos and notes from the offsite', [photo, tall, report, long])
  }
  /** Adds direct conversations, and a message in each state to the given channel. */
  addSamples(c: FakeChannel) {
    const [bob, carla] = [this.user('U0001'), this.user('U0002')]
    let time = Date.now() - 20 * minute
    const add = (to: FakeChannel, author: T.User, text: string, state: Partial<FakeMessage> = {}) => {
      const m = Object.assign(this.message(to, author, text, '', (time += minute)), state)
      to.all.push(m)
      return m
    }
    const reply = (root: FakeMessage, author: T.User, text: string) => {
      const m = this.message(c, author, text, root.id, (time += minute))
      Object.assign(root, { replyCount: root.replies.push(m), lastReply: time })
      return m
    }
    const reactions = [
      { name: 'tada', count: 3, mine: true, userIds: [bob.id, carla.id, this.me.id] },
      { name: 'eyes', count: 1, mine: false, userIds: [carla.id] },
    ]
    add(c, bob, 'The release checklist is in the wiki.', { reactions, pinnedBy: carla, saved: true })
    reply(add(c, carla, '', { deleted: true }), bob, 'I have rotated that password.')
    const root = add(c, this.me, 'Who can review the plan?', { edited: time, following: true, newReplies: 2 })
    reply(root, bob, '<@U0000|ann> I can, after lunch.').mentionsMe = true
    c.all.push(this.broadcast(reply(root, carla, 'Approved. We ship on Monday.')))
    add(c, bob, 'Thanks <@U0000|ann>!', { mentionsMe: true })
    c.lastRead = c.all.at(-1 - c.unread)?.id ?? ''
    add(Object.assign(this.direct([bob.id]), { unread: 1, mentions: 1 }), bob, 'Do you have a minute?')
    add(this.direct([carla.id, 'U0003']), carla, 'Lunch at noon?')
    add(this.direct([]), this.me, 'Renew the certificate.')
  }
  /** Returns the channel's copy of a reply. */
  broadcast(reply: FakeMessage) {
    reply.broadcast = true
    const copy = this.message(reply.channel, reply.author, reply.text, '', reply.time)
    copy.broadcastOf = { rootId: reply.threadRoot, replyId: reply.id }
    return copy
  }
  direct(userIds: readonly string[]) {
    const others = userIds.filter((id) => id !== this.me.id).sort()
    const users = others.length > 0 ? others.map((id) => this.user(id)) : [this.me]
    const id = `D${users.map((u) => u.id).join('')}`
    if (!this.channel(id))
      this.all.push(Object.assign(new FakeChannel(this.me, id, users.map((u) => u.label).join(', '), true), { users }))
    return Object.assign(this.channel(id)!, { memberCount: others.length + 1, closed: false })
  }
  entries(matches: (m: FakeMessage) => boolean) {
    return this.all
      .flatMap((c) => c.all.slice(-page).flatMap((m) => [m, ...m.replies]))
      .filter(matches)
      .map((message) => ({
        message,
        channel: message.channel,
        unread: message.channel.unread > 0,
        latest: message.replies.slice(-3),
      }))
      .reverse()
  }
  threadList = fakeFeed(() => this.entries((m) => m.following))
  mentionList = fakeFeed(() => this.entries((m) => m.mentionsMe))
  savedList = fakeFeed(() => this.entries((m) => m.saved))
  reactionList = fakeFeed(() => this.entries((m) => m.mine && m.reactions.length > 0))
  sections = new FakeSections()
  get draftList() {
    return [...this.rooms.values()]
      .filter((room) => room.draft.trim())
      .map((room) => ({
        channelId: room.channel.id,
        rootId: room.root?.id ?? '',
        text: room.draft,
        localOnly: false,
        discard: () => void (room.draft = ''),
      }))
  }
  unreadMessages(channelId: string) {
    const channel = this.channel(channelId)!
    return fakeFeed(() => channel.all.slice(-Math.min(channel.unread, 10)).map((message) => ({ message, channel })))
  }
  async markRead(channelId: string) {
    Object.assign(this.channel(channelId)!, { unread: 0, mentions: 0 })
  }
  pins(channelId: string) {
    return fakeFeed(() => this.entries((m) => m.channelId === channelId && !!m.pinnedBy))
  }
  get unreadThreads() {
    return this.threadList.items.filter((e) => e.message.newReplies > 0).length
  }
  get unreadMentions() {
    return this.mentionList.items.filter((e) => e.unread).length
  }
  readonly channelsLoaded = true
  get directs() {
    return this.all.filter((c) => c.direct && !c.closed)
  }
  async openDirect(userIds: readonly string[]) {
    await simulateLatency()
    return this.direct(userIds)
  }
  async closeDirect(channelId: string) {
    this.channel(channelId)!.closed = true
  }
  async browseDirects() {
    return { items: this.all.filter((c) => c.direct) }
  }
  async updateChannel(channelId: string, change: Partial<T.ChannelSettings>) {
    await simulateLatency()
    Object.assign(this.channel(channelId)!, change)
  }
  async markAllRead() {
    for (const c of this.all) Object.assign(c, { unread: 0, mentions: 0 })
    for (const e of this.threadList.items) e.message.newReplies = 0
  }
  message(c: FakeChannel, author: T.User, text: string, root: string, time: number): FakeMessage {
    const id = `M${String(++this.count).padStart(9, '0')}`
    const m = new FakeMessage(id, c, author, text, root)
    m.id = id
    m.time = time
    return m
  }
  get channels() {
    return this.all.filter((c) => c.isMember && !c.direct && !c.archived).sort((a, b) => a.name.localeCompare(b.name))
  }
  get unread() {
    return [...this.channels, ...this.directs].reduce((n, c) => n + (c.muted ? 0 : c.unread), 0)
  }
  get mentions() {
    return [...this.channels, ...this.directs].reduce((n, c) => n + c.mentions, 0)
  }
  unsent: T.Message[] = []
  edits = new Map<string, string>()
  channel(id: string) {
    return this.all.find((c) => c.id === id)
  }
  user(id: string) {
    return this.userCache.get(id) ?? new FakeUser(id, id, id)
  }
  open(channelId: string): FakeTimeline {
    return this.timeline(channelId, '')
  }
  thread(channelId: string, rootId: string): FakeTimeline {
    return this.timeline(channelId, rootId)
  }
  timeline(channelId: string, rootId: string) {
    const key = `${channelId}/${rootId}`
    let room = this.rooms.get(key)
    if (!room) {
      const c = this.channel(channelId)
      if (!c) throw translatedError('not_found', 'channel not found')
      const root = c.all.find((m) => rootId && m.id === rootId)
      room = new FakeTimeline(this, c, root ? root.replies : c.all, root)
      this.rooms.set(key, room)
    }
    return room
  }
  post(channelId: string, text: string) {
    this.open(channelId).post(text)
  }
  async findMessage(channelId: string, id: string) {
    return this.entries((m) => m.channelId === channelId && m.id === id)[0]
  }
  isEdge(origin: string) {
    return origin === location.origin
  }
  async jump(channelId: string, place: T.JumpTarget): Promise<T.JumpResult> {
    await simulateLatency()
    const room = this.open(channelId)
    const time = 'date' in place ? new Date(place.date).getTime() : 0
    const at = room.all.findIndex((m) =>
      'messageId' in place ? m.id === place.messageId : 'date' in place ? m.time >= time : m.id === room.firstUnread,
    )
    if (at >= 0) room.show(at)
    return { room, messageId: room.all.at(at)?.id ?? '' }
  }
  async search(query: string): Promise<T.SearchPage> {
    await simulateLatency()
    if (query.includes('from:nobody')) throw translatedError('invalid', 'no user is named nobody', 'q')
    const items: T.SearchHit[] = []
    for (const channel of this.channels) {
      for (const message of channel.all) {
        const at = message.text.toLowerCase().indexOf(query.toLowerCase())
        if (at < 0) continue
        const start = [...message.text.slice(0, at)].length
        const found = [{ start, end: start + [...query].length }]
        items.push({ message, channel, body: parseBody(message.text, undefined, found) })
      }
    }
    items.sort((a, b) => b.message.time - a.message.time)
    return { items: items.slice(0, 20), degraded: false }
  }
  async find(text: string, { limit = 10, kinds = ['channel', 'person'] }: T.FindOptions = {}): Promise<T.Found> {
    const has = (x: { name: string }) => x.name.includes(text.toLowerCase())
    return {
      channels: kinds.includes('channel') ? this.channels.filter(has).slice(0, limit) : [],
      users: kinds.includes('person') ? [...this.userCache.values()].filter(has).slice(0, limit) : [],
    }
  }
  async browse({ query = '' } = {}) {
    await simulateLatency()
    return { items: this.all.filter((c) => !c.direct && c.name.includes(query)) }
  }
  async users({ query = '' } = {}) {
    await simulateLatency()
    return { items: [...this.userCache.values()].filter((p) => p.name.includes(query)) }
  }
  directory(query: string) {
    return this.users({ query })
  }
  async describe(channelId: string, text?: string) {
    if (text !== undefined) Object.assign(this.channel(channelId)!, { description: text })
  }
  async members() {
    await simulateLatency()
    return { items: [...this.userCache.values()] }
  }
  async createChannel({
    name,
    topic = '',
    private: isPrivate = false,
  }: {
    name: string
    topic?: string
    private?: boolean
  }) {
    await simulateLatency()
    if (this.all.some((c) => c.name === name))
      throw translatedError('conflict', `a channel named ${name} already exists`, 'name')
    const c = new FakeChannel(this.me, `C${String(this.all.length).padStart(4, '0')}`, name, isPrivate)
    c.topic = topic
    c.memberCount = 1
    this.all.push(c)
    return c
  }
  async join(channelId: string) {
    await simulateLatency()
    const c = this.channel(channelId)!
    c.isMember = true
    return c
  }
  async leave(channelId: string) {
    await simulateLatency()
    this.channel(channelId)!.isMember = false
  }
  async invite() {}
  async remove() {}
  async mute(channelId: string, muted: boolean) {
    this.channel(channelId)!.muted = muted
  }
  async devices() {
    const now = Date.now()
    return [{ id: 'S1', name: 'Firefox on Linux', here: true, created: now - 1e9, seen: now }]
  }
  async revokeSession() {}
  onNotice(listener: (notice: T.Notice) => void) {
    this.listeners.add(listener)
    return () => void this.listeners.delete(listener)
  }
}

class FakeApp implements T.App {
  ready = true
  workspaces = $state<FakeWorkspace[]>([])
  emoji: T.EmojiTable = {
    load: async () => {},
    symbol: (name) => table.find((e) => e.name === name)?.symbol ?? '',
    find: (query, limit = 20) => table.filter((e) => e.name.includes(query)).slice(0, limit),
    groups: [{ name: 'Smileys', emoji: table }],
  }
  constructor(readonly size: Size) {
    this.workspaces = [new FakeWorkspace('W1', 'acme', 'Acme', size), new FakeWorkspace('W2', 'globex', 'Globex', size)]
    const ws = this.workspaces[0]!
    this.timer = setInterval(() => this.simulateActivity(ws), 8_000)
  }
  timer: ReturnType<typeof setInterval>
  /** Simulates another user typing and then posting in the first channel. */
  simulateActivity(ws: FakeWorkspace) {
    const first = ws.all[0]
    if (!first) return
    const room = ws.open(first.id)
    const who = ws.user('U0001')
    room.typists = [who]
    setTimeout(() => {
      room.typists = []
      room.add(ws.message(room.channel, who, 'Something new', '', Date.now()))
      room.channel.unread++
    }, 2_000)
  }
  workspace(id: string) {
    return this.workspaces.find((w) => w.id === id)
  }
  async previewLink(link: string): Promise<T.Invitation> {
    await simulateLatency()
    if (!link.includes('.')) throw translatedError('unauthentic', 'this link has expired or was already used')
    return {
      workspace: { id: 'W3', name: 'Initech' },
      user: { name: 'ann', displayName: 'Ann' },
      expires: Date.now() + 60 * minute,
    }
  }
  async signIn(link: string) {
    await this.previewLink(link)
    const ws = new FakeWorkspace('W3', 'initech', 'Initech', this.size)
    this.workspaces.push(ws)
    return ws
  }
  async signOut(workspaceId: string) {
    this.workspaces = this.workspaces.filter((w) => w.id !== workspaceId)
  }
  close() {
    clearInterval(this.timer)
  }
}

const table: T.Emoji[] = [
  { name: 'tada', symbol: '🎉' },
  { name: 'thumbsup', symbol: '👍' },
  { name: 'eyes', symbol: '👀' },
  { name: 'heart', symbol: '❤️' },
  { name: 'joy', symbol: '😂' },
]

function simulateLatency() {
  return new Promise((resolve) => setTimeout(resolve, 150))
}
