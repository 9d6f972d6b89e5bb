import type { ChannelNotice } from '../notice-types'
import type {
  Event,
  WireDnd,
  WireInbox,
  WireMessage,
  WireNotificationSettings,
  WireReadState,
  WireThreadState,
  WireUser,
} from '../wire'
import type { Room } from './room'
import { DraftStore } from './drafts'

interface Server {
  readonly users: ReadonlyMap<string, WireUser>
  readonly messages: ReadonlyMap<string, WireMessage>
  room(id: string): Room
  emit(userId: string, e: Event): void
  mark(channelId: string, userId: string, messageId: string): void
  state(channelId: string, userId: string): WireReadState
}

/** One user's state on the fake server. See docs/api/channels.md and docs/api/presence.md. */
export class Account {
  readonly muted = new Set<string>()
  readonly saved = new Set<string>()
  readonly closed = new Set<string>()
  readonly readVersions = new Map<string, number>()
  readonly preferences: Record<string, unknown> = {}
  readonly #threads = new Map<WireMessage, { following: boolean; read: number }>()
  dnd: WireDnd = { active: false }
  readonly notifications: WireNotificationSettings = {
    level: 'mentions',
    threads: true,
    email: false,
    email_available: false,
    vapid_public_key: '',
    hide_text: false,
  }
  channelNotices: ChannelNotice[] = []
  urev = 1

  constructor(
    readonly server: Server,
    readonly id: string,
  ) {}

  #mentioned = (m: WireMessage) => m.user_id !== this.id && m.text.includes(`@${this.server.users.get(this.id)?.name}`)

  onReply(root: WireMessage, m: WireMessage): void {
    const was = this.#threads.get(root)
    if (m.user_id === this.id) this.#setThread(root, true, m.seq)
    else if ((was?.following ?? root.user_id === this.id) || this.#mentioned(m))
      this.#setThread(root, true, was?.read ?? m.seq - 1)
  }

  #thread(root: WireMessage): WireThreadState {
    const { following = false, read = 0 } = this.#threads.get(root) ?? {}
    const unread = (following && this.server.room(root.channel_id).replies.get(root.message_id)?.slice(read)) || []
    return {
      channel_id: root.channel_id,
      thread_root: root.message_id,
      following,
      last_read_seq: read,
      unread_count: unread.length,
      mention_count: unread.filter(this.#mentioned).length,
    }
  }

  #setThread(root: WireMessage, following: boolean, read: number): WireThreadState {
    this.#threads.set(root, { following, read })
    this.server.emit(this.id, { type: 'thread_state', ...this.#thread(root) })
    return this.#thread(root)
  }

  inbox(): WireInbox {
    return {
      unread_threads: [...this.#threads.keys()].map((root) => this.#thread(root)).filter((s) => s.unread_count > 0),
      muted_channel_ids: [...this.muted],
      saved_message_ids: [...this.saved],
      preferences: this.preferences,
    }
  }

  #toggle(set: Set<string>, id: string, method: string): object {
    if (method === 'PUT') set.add(id)
    else set.delete(id)
    this.server.emit(this.id, { type: 'inbox', ...this.inbox() })
    return {}
  }

  #isUnread(m: WireMessage): boolean {
    const root = this.server.messages.get(m.thread_root ?? '')
    return root
      ? m.seq > this.#thread(root).last_read_seq
      : m.message_id > (this.server.room(m.channel_id).read.get(this.id) ?? '')
  }

  #markUnread(m: WireMessage): object {
    const { server } = this
    const room = server.room(m.channel_id)
    const root = server.messages.get(m.thread_root ?? '')
    if (root) this.#setThread(root, true, m.seq - 1)
    else {
      room.read.set(this.id, room.messages[m.seq - 2]?.message_id ?? '')
      this.readVersions.set(m.channel_id, (this.readVersions.get(m.channel_id) ?? 0) + 1)
      server.mark(m.channel_id, this.id, '')
    }
    return server.state(m.channel_id, this.id)
  }

  readonly drafts = new DraftStore((draft) => this.server.emit(this.id, { type: 'draft', ...draft }))

  #threadsPage(query: URLSearchParams): object {
    const latest = (root: WireMessage) =>
      this.server.room(root.channel_id).replies.get(root.message_id)?.at(-1)?.message_id ?? ''
    const all = [...this.#threads.keys()]
      .sort((a, b) => (latest(a) < latest(b) ? 1 : -1))
      .map((root) => ({ ...this.#thread(root), root }))
      .filter((t) => t.following && (t.unread_count > 0 || !query.has('unread')))
    const from = Number(query.get('after'))
    const to = from + Number(query.get('limit'))
    return { threads: all.slice(from, to), next: to < all.length ? String(to) : undefined }
  }

  /** Handles a request, or returns undefined if it is not about this state. */
  handle(
    method: string,
    path: string[],
    body: Record<string, unknown>,
    query = new URLSearchParams(),
  ): object | undefined {
    const { server } = this
    const [, channelId = '', , messageId = ''] = path
    const root = server.messages.get(messageId)
    const target = server.messages.get(String(body.message_id ?? body.last_read_message_id))
    if (path[0] === 'drafts') return this.drafts.handle(method, channelId, body)
    switch (path.at(-1)) {
      case 'inbox':
        return this.inbox()
      case 'settings':
        return this.notifications
      case 'channel_notices':
        return { notices: this.channelNotices }
      case 'dismiss':
        this.channelNotices = this.channelNotices.filter((n) => !(body.ids as string[]).includes(n.id))
        server.emit(this.id, { type: 'channel_notices_changed' })
        return {}
      case 'mute':
        return this.#toggle(this.muted, channelId, method)
      case 'save':
        return this.#toggle(this.saved, messageId, method)
      case 'saved':
        return { messages: [...this.saved].map((id) => server.messages.get(id)) }
      case 'preferences':
        Object.assign(this.preferences, body.preferences)
        server.emit(this.id, { type: 'inbox', ...this.inbox() })
        return { preferences: this.preferences }
      case 'follow':
        return (
          root && (method === 'GET' ? this.#thread(root) : this.#setThread(root, method === 'PUT', root.reply_count))
        )
      case 'mark_read':
        if (root) return this.#setThread(root, this.#thread(root).following, target?.seq ?? 0)
        server.mark(channelId, this.id, target?.message_id ?? '')
        return server.state(channelId, this.id)
      case 'mark_unread':
        return target && this.#markUnread(target)
      case 'threads':
        return this.#threadsPage(query)
      case 'mentions':
        return {
          mentions: [...server.messages.values()]
            .filter(this.#mentioned)
            .map((message) => ({ message, unread: this.#isUnread(message) })),
        }
      case 'dnd':
        if (method === 'PUT') this.dnd = { ...body, active: !!body.snooze_until_ts }
        return this.dnd
    }
  }
}
