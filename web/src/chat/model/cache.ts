import { applyChange, broadcastOf, mergeCopies, targetOf, tombstone } from './amend'
import type { Store, Row, Table, Writes } from './store'
import type { MessageChange, WireMessage } from './wire'

/** The newest messages of a channel or thread, with no gaps. */
export interface Tail extends Row {
  messages: WireMessage[]
  /** Whether the tail includes the first message of the channel or thread. */
  whole: boolean
}

/** The lists of single messages, which stay cached after they have left their channel's tail. */
const lists = ['mentions', 'roots'] as const
type List = (typeof lists)[number]

/**
 * The cursor of each cached channel. Its tails and single messages reflect every change up to this `rev`. The lists are
 * in this row so that an earlier client, which would not update them, deletes them when it writes a cursor.
 */
interface Cursors extends Row, Partial<Record<List, WireMessage[]>> {
  revs: Record<string, number>
}

const tailMax = 100
const listMax = 100
const flushMs = 400
const retryMs = 5_000
/** The number of most recently opened channels that stay cached at startup. */
const tailsMax = 200

export function tailId(channelId: string, rootId = ''): string {
  return rootId ? `${channelId}/${rootId}` : channelId
}

type Operation = { channel: string; root?: string } & (
  | { kind: 'page'; rev: number; messages: readonly WireMessage[]; list?: List }
  | { kind: 'change'; rev: number; change?: MessageChange }
  | { kind: 'erase'; messageId: string }
  | { kind: 'drop' }
)

/**
 * Caches the newest messages of channels for instant and offline display. A channel's cursor and tails are written in
 * one transaction, so the next resume replays any writes lost in a page crash. Tabs share the cache but have their own
 * streams, so every read and write is checked against the stored cursor.
 */
export class MessageCache {
  #pending: Operation[] = []
  #touched = new Set<string>()
  #timer?: ReturnType<typeof setTimeout>
  #writing: Promise<void> = Promise.resolve()
  #closed = false
  /** This tab's cursors for the channels that it caches. */
  revs = new Map<string, number>()

  constructor(
    readonly store: Store,
    readonly me: string,
  ) {}

  async open(): Promise<void> {
    const row = await this.store.get<Cursors>('about', 'cursors')
    this.revs = new Map(Object.entries(row?.revs ?? {}))
    const old = [...this.revs.keys()].slice(0, -tailsMax)
    for (const id of old) this.drop(id)
  }

  close(): Promise<void> {
    this.#closed = true
    return this.flush()
  }

  /** Deletes all messages, including those that other tabs cached, because the session has ended. */
  async clear(): Promise<void> {
    await this.close()
    await this.open()
    for (const id of [...this.revs.keys()]) this.drop(id)
  }

  /** Returns the messages of a list that reflect every change that this tab has received so far. */
  async list(name: List): Promise<WireMessage[]> {
    const revs = new Map(this.revs)
    await this.flush()
    const row = await this.store.get<Cursors>('about', 'cursors')
    const isCurrent = (id: string) => this.revs.has(id) && (row?.revs[id] ?? -1) >= (revs.get(id) ?? Infinity)
    return row?.[name]?.filter((m) => isCurrent(m.channel_id)) ?? []
  }

  /** Returns a message from its channel's tail or from one of the lists. */
  async find(channel: string, id: string): Promise<WireMessage | undefined> {
    const [tail, ...listed] = await Promise.all([this.tail(channel), ...lists.map((name) => this.list(name))])
    return [...(tail?.messages ?? []), ...listed.flat()].find((m) => m.message_id === id && m.channel_id === channel)
  }

  /** Returns a tail if it reflects every change that this tab has received so far. */
  async tail(channel: string, root = ''): Promise<Tail | undefined> {
    const rev = this.revs.get(channel)
    if (rev === undefined) return undefined
    await this.flush()
    const [cursors, tail] = await Promise.all([
      this.store.get<Cursors>('about', 'cursors'),
      this.store.get<Tail>('tails', tailId(channel, root)),
    ])
    return this.revs.has(channel) && (cursors?.revs[channel] ?? -1) >= rev ? tail : undefined
  }

  /** Caches the newest messages. They must reflect every change up to `rev`, the stream's current cursor. */
  putPage(channel: string, root: string, messages: readonly WireMessage[], rev: number): void {
    if (this.#closed) return
    this.revs.set(channel, rev)
    this.#add({ kind: 'page', channel, root, messages, rev })
  }

  /** Adds a message to a list. It must reflect every change up to `rev`, the stream's cursor if it has one. */
  putSingle(list: List, m: WireMessage, rev: number | undefined): void {
    if (this.#closed || rev === undefined) return
    this.revs.set(m.channel_id, rev)
    this.#add({ kind: 'page', channel: m.channel_id, messages: [m], rev, list })
  }

  /** Records a change from the stream. A new message starts a tail if its channel or thread has none. */
  keep(change: MessageChange): void {
    const { channel_id: channel, rev } = change
    if (change.type !== 'message') return this.recordChange(channel, rev, change)
    const { root } = targetOf(change)
    // Another tab may have cached the channel. The page alone would replace its messages.
    this.#add({ kind: 'change', channel, root, rev, change })
    this.putPage(channel, root, [change.message], rev)
  }

  /** Marks a channel as recently used, so that it is evicted last. */
  touch(channelId: string): void {
    this.#touched.add(channelId)
  }

  /** Records a rev from the stream. `change` is set if it affects a message. */
  recordChange(channel: string, rev: number, change?: MessageChange): void {
    if (!this.revs.has(channel)) return
    this.revs.set(channel, rev)
    this.#add({ kind: 'change', channel, root: change && targetOf(change).root, rev, change })
  }

  /** Removes a deleted message's text without delay, even if another tab cached it. */
  erase(channel: string, root: string, messageId: string): Promise<void> {
    this.#add({ kind: 'erase', channel, root, messageId })
    return this.flush()
  }

  /** Evicts a channel and its threads, because the cache missed changes or the user lost access. */
  drop(channel: string): void {
    this.#queueDrop(channel)
    void this.flush()
  }

  #queueDrop(channel: string): void {
    this.revs.delete(channel)
    this.#pending.push({ kind: 'drop', channel })
  }

  #add(op: Operation): void {
    this.#pending.push(op)
    this.#timer ??= setTimeout(() => void this.flush(), flushMs)
  }

  flush(): Promise<void> {
    clearTimeout(this.#timer)
    this.#timer = undefined
    return (this.#writing = this.#writing.then(() => this.#write(this.#pending.splice(0))))
  }

  async #write(ops: readonly Operation[]): Promise<void> {
    if (ops.length === 0) return
    // A reply also updates its thread root in the channel's tail.
    const ids = new Set(ops.flatMap((op) => (op.kind === 'drop' ? [] : [op.channel, tailId(op.channel, op.root)])))
    const reads: [Table, string][] = [['about', 'cursors'], ...[...ids].map((id): [Table, string] => ['tails', id])]
    try {
      await this.store.transact(reads, ([cursors, ...tails]) => {
        const batch = new Batch(this.me, cursors as Cursors | undefined, tails as (Tail | undefined)[])
        for (const op of ops) batch.apply(op)
        for (const id of this.#touched) batch.touch(id)
        this.#touched.clear()
        return batch.writes()
      })
    } catch {
      // The stored tails are now stale and may hold deleted text. Evict them, which also frees space on a full disk.
      for (const channel of new Set(ops.map((op) => op.channel))) this.#queueDrop(channel)
      const delay = ops.every((op) => op.kind === 'drop') ? retryMs : 0
      if (!this.#closed) this.#timer ??= setTimeout(() => void this.flush(), delay)
    }
  }
}

/** Applies operations to the rows that one transaction has read. */
class Batch {
  readonly #revs: Map<string, number>
  readonly #tails: Map<string, Tail>
  readonly #lists: Record<List, WireMessage[]>
  readonly #dropped = new Set<string>()

  constructor(
    readonly me: string,
    cursors: Cursors | undefined,
    tails: readonly (Tail | undefined)[],
  ) {
    this.#revs = new Map(Object.entries(cursors?.revs ?? {}))
    this.#lists = { mentions: cursors?.mentions ?? [], roots: cursors?.roots ?? [] }
    this.#tails = new Map(tails.filter((t) => t !== undefined).map((t) => [t.id, t]))
  }

  apply(op: Operation): void {
    const id = tailId(op.channel, op.root)
    const at = this.#revs.get(op.channel)
    switch (op.kind) {
      case 'drop':
        return this.#drop(op.channel)
      case 'erase':
        return this.#map(op, (m) => (m.message_id === op.messageId ? tombstone(m) : m))
      case 'page':
        if (at !== undefined && op.rev < at) return // another tab has stored changes that the page may lack
        if (at !== undefined && op.rev > at) this.#drop(op.channel)
        this.#revs.set(op.channel, op.rev)
        return op.list ? this.#addToList(op.list, op.messages) : this.#merge(id, op.messages)
      case 'change': {
        if (at === undefined || op.rev <= at) return
        if (op.rev > at + 1) return this.#drop(op.channel)
        this.#revs.set(op.channel, op.rev)
        const { change } = op
        if (!change) return
        // Only a page starts a thread's tail.
        if (change.type === 'message' && (!op.root || this.#tails.has(id))) this.#merge(id, [change.message])
        this.#map({ ...op, root: broadcastOf(change)?.thread_root ?? op.root }, (m) => applyChange(m, change, this.me))
      }
    }
  }

  touch(channel: string): void {
    const rev = this.#revs.get(channel)
    this.#revs.delete(channel)
    if (rev !== undefined) this.#revs.set(channel, rev)
  }

  writes(): Writes {
    const cursors: Cursors = { id: 'cursors', revs: Object.fromEntries(this.#revs), ...this.#lists }
    return {
      drop: [...this.#dropped].map((id) => ['tails', id]),
      dropPrefix: [...this.#dropped].map((id) => ['tails', `${id}/`]),
      put: [...[...this.#tails.values()].map((t): [Table, Row] => ['tails', t]), ['about', cursors]],
    }
  }

  #drop(channel: string): void {
    this.#revs.delete(channel)
    this.#dropped.add(channel)
    for (const name of lists) this.#lists[name] = this.#lists[name].filter((m) => m.channel_id !== channel)
    for (const id of this.#tails.keys()) if (id.split('/')[0] === channel) this.#tails.delete(id)
  }

  /** Changes every copy of the messages that an operation can affect. */
  #map({ channel, root }: Operation, change: (m: WireMessage) => WireMessage): void {
    for (const id of new Set([channel, tailId(channel, root)])) {
      const tail = this.#tails.get(id)
      if (tail) tail.messages = tail.messages.map(change)
    }
    for (const name of lists)
      this.#lists[name] = this.#lists[name].map((m) => (m.channel_id === channel ? change(m) : m))
  }

  /** Adds messages to a list, and evicts the ones that were added least recently. */
  #addToList(name: List, received: readonly WireMessage[]): void {
    for (const m of received) {
      const known = this.#lists[name].find((k) => k.message_id === m.message_id && k.channel_id === m.channel_id)
      this.#lists[name] = [...this.#lists[name].filter((k) => k !== known), mergeCopies(known ?? m, m)].slice(-listMax)
    }
  }

  /** Merges messages into a tail and keeps the contiguous range that ends with the newest message. */
  #merge(id: string, received: readonly WireMessage[]): void {
    const all = new Map(this.#tails.get(id)?.messages.map((m) => [m.seq, m]))
    for (const m of received) all.set(m.seq, mergeCopies(all.get(m.seq) ?? m, m))
    const run = [...all.values()].sort((a, b) => a.seq - b.seq)
    let from = run.length - 1
    while (from > 0 && run[from - 1]?.seq === (run[from]?.seq ?? 0) - 1) from--
    const messages = run.slice(Math.max(from, run.length - tailMax, 0))
    this.#tails.set(id, { id, messages, whole: (messages[0]?.seq ?? 1) === 1 })
  }
}
