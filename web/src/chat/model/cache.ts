import type { Store, Row, Table, Writes } from './store'
import type { WireMessage } from './wire'

/** The newest messages of a channel or thread, with no gaps. */
export interface Tail extends Row {
  messages: WireMessage[]
  /** Whether the tail includes the first message of the channel or thread. */
  whole: boolean
}

/** The cursor of each cached channel. Its tails reflect every change up to this `rev`. */
interface Cursors extends Row {
  revs: Record<string, number>
}

const tailMax = 100
const flushMs = 400
/** The number of most recently opened channels that stay cached at startup. */
const tailsMax = 200

export function tailId(channelId: string, rootId = ''): string {
  return rootId ? `${channelId}/${rootId}` : channelId
}

/** A pending cache write: a live change, or a page that was requested when the stream was at `rev`. */
interface PendingWrite {
  tail: string
  messages: WireMessage[]
  rev: number
  live: boolean
  whole?: boolean
}

/**
 * Caches the newest messages of channels for instant and offline display. A channel's cursor and tail are written in
 * one transaction, so the next resume replays any writes lost in a page crash.
 */
export class MessageCache {
  #pending: PendingWrite[] = []
  #dropped = new Set<string>()
  #touched = new Set<string>()
  #timer?: ReturnType<typeof setTimeout>
  #writing: Promise<void> = Promise.resolve()
  /** The cursors of the cached channels. */
  revs = new Map<string, number>()

  constructor(readonly store: Store) {}

  async open(): Promise<void> {
    const row = await this.store.get<Cursors>('about', 'cursors')
    this.revs = new Map(Object.entries(row?.revs ?? {}))
    const old = [...this.revs.keys()].slice(0, -tailsMax)
    for (const id of old) this.drop(id)
  }

  async tail(id: string): Promise<Tail | undefined> {
    await this.flush()
    return this.store.get<Tail>('tails', id)
  }

  /** Caches a page of the newest messages that was requested when the stream was at `rev`. */
  putPage(id: string, messages: WireMessage[], whole: boolean, rev: number): void {
    const channel = channelOf(id)
    if (!this.revs.has(channel)) this.revs.set(channel, rev)
    this.#add({ tail: id, messages, whole, rev, live: false })
  }

  /** Marks a channel as recently used, so that it is evicted last. */
  touch(channelId: string): void {
    this.#touched.add(channelId)
  }

  /** Records a change from the stream. `message` is set if the change is a new message. */
  recordChange(channelId: string, rev: number, message?: WireMessage): void {
    if (!this.revs.has(channelId)) return
    this.revs.set(channelId, rev)
    this.#add({
      tail: tailId(channelId, message?.thread_root ?? ''),
      messages: message ? [message] : [],
      rev,
      live: true,
    })
  }

  /** Evicts a channel because the cache missed changes or the user lost access. */
  drop(channelId: string): void {
    this.revs.delete(channelId)
    this.#pending = this.#pending.filter((s) => s.tail !== channelId)
    this.#dropped.add(channelId)
    this.#scheduleFlush()
  }

  #add(s: PendingWrite): void {
    this.#pending.push(s)
    this.#scheduleFlush()
  }

  #scheduleFlush(): void {
    this.#timer ??= setTimeout(() => void this.flush(), flushMs)
  }

  flush(): Promise<void> {
    clearTimeout(this.#timer)
    this.#timer = undefined
    if (this.#pending.length > 0 || this.#dropped.size > 0) {
      const writes = this.#pending
      const dropped = this.#dropped
      this.#pending = []
      this.#dropped = new Set()
      this.#writing = this.#writing.then(() => this.#write(writes, dropped)).catch(() => undefined) // e.g. disk full
    }
    return this.#writing
  }

  async #write(writes: readonly PendingWrite[], dropped: ReadonlySet<string>): Promise<void> {
    // A reply also updates its thread root in the channel's tail.
    const ids = [...new Set(writes.flatMap((s) => [s.tail, channelOf(s.tail)]))]
    const reads: [Table, string][] = [['about', 'cursors'], ...ids.map((id): [Table, string] => ['tails', id])]
    await this.store.transact(reads, ([cursors, ...rows]): Writes => {
      const revs = new Map(Object.entries((cursors as Cursors | undefined)?.revs ?? {}))
      const tails = new Map(ids.map((id, i) => [id, rows[i] as Tail | undefined]))
      for (const id of dropped) {
        revs.delete(id)
        tails.set(id, undefined)
      }
      for (const s of writes) {
        const channel = channelOf(s.tail)
        const at = revs.get(channel)
        revs.set(channel, s.live ? Math.max(at ?? 0, s.rev) : (at ?? s.rev))
        if (s.live && s.messages.length === 0) continue
        const existing = tails.get(s.tail)
        // Cache a thread only after the user has opened it.
        if (existing || !s.live || s.tail === channel) tails.set(s.tail, merged(existing, s))
        const reply = s.live && s.tail !== channel && s.messages[0]
        const root = reply && tails.get(channel)?.messages.find((m) => m.message_id === reply.thread_root)
        if (root && reply.seq > root.reply_count)
          Object.assign(root, { reply_count: reply.seq, last_reply_ts: reply.ts })
      }
      for (const id of this.#touched) {
        const rev = revs.get(id)
        revs.delete(id)
        if (rev !== undefined) revs.set(id, rev)
      }
      this.#touched.clear()
      const put: [Table, Row][] = [...tails.values()].filter((t) => t !== undefined).map((t) => ['tails', t])
      return {
        put: [...put, ['about', { id: 'cursors', revs: Object.fromEntries(revs) } as Cursors]],
        drop: [...dropped].map((id) => ['tails', id]),
      }
    })
  }
}

function channelOf(tail: string): string {
  return tail.split('/')[0] ?? tail
}

/** Merges a write into a tail and keeps the contiguous range that ends with the newest message. */
function merged(existing: Tail | undefined, s: PendingWrite): Tail {
  const all = new Map([...(existing?.messages ?? []), ...s.messages].map((m) => [m.seq, m]))
  const run = [...all.values()].sort((a, b) => a.seq - b.seq)
  let from = run.length - 1
  while (from > 0 && run[from - 1]?.seq === (run[from]?.seq ?? 0) - 1) from--
  from = Math.max(from, run.length - tailMax, 0)
  const messages = run.slice(from)
  return { id: s.tail, messages, whole: messages[0] ? messages[0].seq === 1 : (s.whole ?? false) }
}
