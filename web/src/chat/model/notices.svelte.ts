import type { AccountModel } from './account.svelte'
import type { Channels } from './channels.svelte'
import { hasKeyword } from './keywords'
import type { MessageModel } from './message.svelte'
import type { Messages } from './messages'
import { settingsMaxAgeMs } from './notifications.svelte'
import type { Threads } from './threads.svelte'
import type { Message, Notice, Workspace } from './types'
import type { UserCache } from './users.svelte'
import type { Change } from './wire'

/** Messages older than this do not trigger notifications. */
const maxAgeMs = 60_000
const waitingMax = 200

interface Deps extends Pick<Workspace, 'channel' | 'notifications'> {
  readonly account: Pick<AccountModel, 'isPaused'>
  readonly channelList: Pick<Channels, 'get' | 'getOrFetch'>
  readonly messages: Pick<Messages, 'get'>
  readonly threads: Pick<Threads, 'get'>
  readonly userCache: Pick<UserCache, 'getOrFetch'>
}

/** Decides which messages from other users trigger a notification. */
export class Notices {
  readonly #listeners = new Set<(n: Notice) => void>()
  /** Recent replies in threads that the user is not known to follow. The thread's state can arrive after the reply. */
  #waiting: MessageModel[] = []

  #deleted: string[] = []
  #hasInbox = false
  version = $state(0)

  constructor(readonly ws: Deps) {}

  onEvent(e: Change): void {
    if (e.type === 'message_deleted') this.#deleted = [...this.#deleted.slice(1 - waitingMax), e.message_id]
    this.#hasInbox ||= e.type === 'inbox'
    if (['message_deleted', 'read_state', 'thread_state', 'inbox', 'channel'].includes(e.type)) this.version++
  }

  isObsolete({ id, channelId, threadRoot }: Pick<Message, 'id' | 'channelId' | 'threadRoot'>): boolean {
    const [channel, known] = [this.ws.channelList.get(channelId), this.ws.messages.get(channelId, id)]
    if (this.#deleted.includes(id) || known?.deleted || channel?.noAccess) return true
    if (!threadRoot) return !!channel?.hasReadState && id <= channel.lastRead
    const state = this.ws.threads.get(threadRoot)
    // A reply that this page has seen arrive can be ahead of its thread's state.
    return known ? known.seq <= (state?.last_read_seq ?? 0) : this.#hasInbox && !state?.unread_count
  }

  subscribe(listener: (notice: Notice) => void): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }

  async onMessage(m: MessageModel): Promise<void> {
    if (m.broadcastOf || Date.now() - m.time > maxAgeMs) return
    const channel = await this.ws.channelList.getOrFetch(m.channelId).catch(() => undefined)
    if (channel?.direct) return this.#notify('direct', m)
    if (m.namesMe) return this.#notify('mention', m)
    if (this.#isSelected('message', m)) return this.#notify('message', m)
    if (!m.threadRoot) return
    this.#waiting = [...this.#waiting.slice(1 - waitingMax), m]
    this.onThreadState(m.threadRoot)
  }

  onThreadState(rootId: string): void {
    const state = this.ws.threads.get(rootId)
    if (!state?.following || state.unread_count === 0) return
    for (const m of this.#waiting)
      if (m.threadRoot === rootId && m.seq > state.last_read_seq) void this.#notify('reply', m)
    this.#waiting = this.#waiting.filter((m) => m.threadRoot !== rootId)
  }

  /** Applies the user's notification settings, or the server's defaults until they have loaded. */
  #isSelected(kind: Notice['kind'], m: MessageModel): boolean {
    const { settings } = this.ws.notifications
    const level = settings?.channels[m.channelId] ?? settings?.level ?? 'mentions'
    if (level === 'none') return false
    if (kind === 'reply') return settings?.threads ?? true
    if (kind !== 'message') return true
    return (level === 'all' && (!m.threadRoot || m.broadcast)) || hasKeyword(m.text, settings?.keywords ?? [])
  }

  async #notify(kind: Notice['kind'], message: MessageModel): Promise<void> {
    const [paused] = await Promise.all([
      this.ws.account.isPaused(),
      this.ws.userCache.getOrFetch(message.author.id),
      this.ws.notifications.load(settingsMaxAgeMs).catch(() => undefined),
    ])
    if (!this.#isSelected(kind, message)) return
    const channel = this.ws.channel(message.channelId)
    if (paused || !channel || channel.muted || message.deleted || Date.now() - message.time > maxAgeMs) return
    for (const listener of this.#listeners) listener({ kind, message, channel })
  }
}
