import { SvelteMap } from 'svelte/reactivity'
import type { Channels } from './channels.svelte'
import type { Inbox } from './inbox.svelte'
import { Optimistic } from './optimistic.svelte'
import { messagePath } from './paths'
import type { Message, Workspace } from './types'
import type { WireThreadState } from './wire'

const threadsMax = 2_000

interface Deps extends Pick<Workspace, 'channel'> {
  readonly channelList: Pick<Channels, 'getOrPlaceholder' | 'prefetch'>
  readonly inbox: Pick<Inbox, 'request'>
}

/** The user's state in threads, by root ID. The server pushes the unread threads, and the others load on demand. */
export class Threads {
  readonly #all = new SvelteMap<string, WireThreadState>()
  readonly #following = new Optimistic<boolean>()
  /** The threads whose state was received or requested on this connection. */
  #current = $state.raw(new Set<string>())
  /** The read positions that the server has not acknowledged. */
  readonly #reading = new Map<string, number>()

  constructor(readonly ws: Deps) {}

  get unread(): readonly WireThreadState[] {
    return [...this.#all.values()].filter((s) => s.unread_count > 0 && this.ws.channel(s.channel_id)?.isMember)
  }

  get(rootId: string): WireThreadState | undefined {
    return this.#all.get(rootId)
  }

  /** Returns a thread's read position, including a mark that the server has not acknowledged. */
  lastReadSeq(rootId: string): number {
    return this.#reading.get(rootId) ?? this.get(rootId)?.last_read_seq ?? 0
  }

  apply(s: WireThreadState): void {
    if (s.last_read_seq < (this.#reading.get(s.thread_root) ?? 0)) return
    this.#store(s)
    this.#current.add(s.thread_root)
    if (this.#all.size > threadsMax) this.#evict()
    // The thread may be in a closed conversation, which is not in the channel list.
    if (s.unread_count > 0) this.ws.channelList.prefetch(s.channel_id)
  }

  #store(s: WireThreadState): void {
    this.#count(this.#all.get(s.thread_root), -1)
    this.#count(s, 1)
    this.#all.set(s.thread_root, s)
  }

  /** Adds a thread to its channel's counts, or subtracts it. */
  #count(s: WireThreadState | undefined, sign: 1 | -1): void {
    if (!s?.unread_count) return
    const c = this.ws.channelList.getOrPlaceholder(s.channel_id)
    c.unreadThreads += sign
    c.threadMentions += sign * s.mention_count
  }

  #evict(): void {
    const all = [...this.#all.values()]
    const oldest = all.find((s) => s.unread_count === 0) ?? all[0]
    if (!oldest) return
    this.#count(oldest, -1)
    this.#all.delete(oldest.thread_root)
    this.#current.delete(oldest.thread_root)
  }

  replaceUnread(states: readonly WireThreadState[]): void {
    for (const s of this.#all.values()) if (s.unread_count > 0) this.#store({ ...s, unread_count: 0, mention_count: 0 })
    for (const s of states) this.apply(s)
  }

  /** Makes states reload on their next use, because the server does not replay their events. */
  invalidate(): void {
    this.#current = new Set()
  }

  /** Reports whether the user follows a thread, and loads its state if that is unknown. */
  isFollowing(channelId: string, rootId: string): boolean {
    if (!this.#current.has(rootId) && this.ws.channel(channelId)?.isMember) {
      this.#current.add(rootId)
      void this.load(channelId, rootId).catch(() => this.#current.delete(rootId))
    }
    return this.#following.get(rootId) ?? this.get(rootId)?.following ?? false
  }

  load(channelId: string, rootId: string): Promise<void> {
    return this.#request('GET', `${messagePath(channelId, rootId)}/follow`)
  }

  follow(channelId: string, rootId: string, on: boolean): Promise<void> {
    const path = `${messagePath(channelId, rootId)}/follow`
    return this.#following.set(rootId, on, () => this.#request(on ? 'PUT' : 'DELETE', path))
  }

  /** Advances the local read position and reports whether it changed. `settle` must follow once it has been sent. */
  mark(t: { rootId: string; atEnd: boolean; sent: readonly (Message & { seq: number })[] }, seq: number): boolean {
    const was = this.get(t.rootId)
    if (seq <= this.lastReadSeq(t.rootId)) return false
    this.#reading.set(t.rootId, seq)
    if (!was || !t.atEnd) return true
    const left = t.sent.filter((m) => m.seq > seq && !m.mine && !m.deleted)
    this.apply({
      ...was,
      last_read_seq: seq,
      unread_count: Math.min(was.unread_count, left.length),
      mention_count: Math.min(was.mention_count, left.filter((m) => m.mentionsMe).length),
    })
    return true
  }

  sendMark(channelId: string, rootId: string, replyId: string): Promise<void> {
    return this.#request('POST', `${messagePath(channelId, rootId)}/mark_read`, { last_read_message_id: replyId })
  }

  /** Accepts the server's read position again, even if it is behind the local one. */
  settle(rootId: string): void {
    this.#reading.delete(rootId)
  }

  #request(method: string, path: string, body?: unknown): Promise<void> {
    return this.ws.inbox.request<WireThreadState>(method, path, (s) => this.apply(s), body)
  }
}
