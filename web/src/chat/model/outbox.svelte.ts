import { pause } from './api'
import type { Keep, Row } from './keep'
import { MessageModel, type Home } from './message.svelte'
import { troubleOf, Trouble } from './problem'
import type { Posted, WireMessage } from './wire'

/** A post as it waits. Its id is its place in the order, and the key under which it may be sent again. */
interface Waiting extends Row {
  channel: string
  root: string
  text: string
  time: number
  /** When it was first sent: later tries need the server to remember the key. */
  tried?: number
  problem?: string
}

/** The server remembers keys for 24 h. What was tried before and has no answer could come in twice. */
const rememberedMs = 23 * 3_600_000
const restMs = 500

/** What the outbox needs to send. */
export interface Sender {
  readonly isLive: boolean
  /** How far the stream has told of a channel. */
  rev(channelId: string): number | undefined
  ask(frame: Record<string, unknown>): Promise<Posted>
}

/** Runs one at a time over all tabs of this browser. */
export type Lock = (work: () => Promise<void>) => Promise<void>

/**
 * The person's posts on their way: kept until the server has them, sent in their order, once. Tabs share them,
 * and take turns.
 */
export class Outbox {
  /** Those that are not in their channel yet, in order. */
  items = $state.raw<readonly MessageModel[]>([])
  #draining = false
  #count = 0

  constructor(
    readonly home: Home,
    readonly keep: Keep,
    readonly sender: Sender,
    readonly lock: Lock,
    /** Tells the other tabs that something has changed. */
    readonly tell: () => void,
  ) {}

  /** Takes what is kept, by this tab or another. */
  async load(): Promise<void> {
    const rows = (await this.keep.all<Waiting>('outbox')).sort(byId)
    const there = new Map(this.items.map((m) => [m.key, m]))
    const acked = this.items.filter((m) => m.id)
    this.items = [...acked, ...rows.filter((r) => !there.get(r.id)?.id).map((r) => this.#show(r, there.get(r.id)))]
    void this.drain()
  }

  #show(r: Waiting, m?: MessageModel): MessageModel {
    m ??= new MessageModel(this.home, {
      message_id: '',
      channel_id: r.channel,
      seq: 0,
      ts: new Date(r.time).toISOString(),
      user_id: this.home.me.id,
      text: r.text,
      thread_root: r.root || null,
      reply_count: 0,
      last_reply_ts: null,
      client_msg_id: r.id,
    })
    m.state = r.problem ? 'failed' : 'sending'
    m.problem = r.problem
    m.retry = () => void this.#change(r.id, (was) => ({ ...was, problem: undefined, tried: undefined }))
    m.discard = () => void this.#change(r.id, () => undefined)
    return m
  }

  /** Changes a post that waits, or takes it out; for all tabs. */
  async #change(id: string, change: (row: Waiting) => Waiting | undefined): Promise<void> {
    await this.keep.change([['outbox', id]], ([row]) => {
      const now = row && change(row as Waiting)
      return now ? { put: [['outbox', now]] } : { drop: [['outbox', id]] }
    })
    await this.load()
    this.tell()
  }

  add(channel: string, root: string, text: string): MessageModel {
    const now = Date.now()
    const random = crypto.getRandomValues(new Uint32Array(2)).join('-')
    const id = `${String(now).padStart(15, '0')}-${String(this.#count++).padStart(6, '0')}-${random}`
    const row: Waiting = { id, channel, root, text, time: now }
    const m = this.#show(row)
    this.items = [...this.items, m]
    void this.keep
      .change([], () => ({ put: [['outbox', row]] }))
      .then(() => this.drain())
      .then(this.tell)
    return m
  }

  /** A message of the person's own has come: it is no longer on its way. Gives what stands for it on the page. */
  came(m: WireMessage): MessageModel | undefined {
    const key = m.client_msg_id
    const there = key && this.items.find((i) => i.key === key)
    if (!there) return undefined
    this.items = this.items.filter((i) => i !== there)
    there.update(m)
    there.problem = undefined
    void this.keep.change([], () => ({ drop: [['outbox', key]] }))
    return there
  }

  /** Pages of a channel are loaded afresh: they have what was sent, which the stream will not tell. */
  settle(channelId: string): void {
    this.items = this.items.filter((m) => !m.id || m.channelId !== channelId)
  }

  /** Sends what waits, unless another tab does. */
  async drain(): Promise<void> {
    if (this.#draining || !this.sender.isLive) return
    this.#draining = true
    try {
      await this.lock(async () => {
        while (this.sender.isLive) {
          const rows = (await this.keep.all<Waiting>('outbox')).sort(byId)
          const next = rows.find((r) => !r.problem)
          if (!next) return
          await this.#send(next)
        }
      })
    } finally {
      this.#draining = false
    }
  }

  async #send(r: Waiting): Promise<void> {
    const m = this.items.find((i) => i.key === r.id)
    try {
      if (r.tried && Date.now() - r.tried > rememberedMs) {
        throw new Trouble('conflict', 'this message may already have been sent; check the channel before retrying')
      }
      if (!r.tried) await this.keep.change([], () => ({ put: [['outbox', { ...r, tried: Date.now() } as Waiting]] }))
      const frame = { type: 'post', channel_id: r.channel, text: r.text, client_msg_id: r.id }
      const posted = await this.sender.ask(r.root ? { ...frame, thread_root: r.root } : frame)
      m?.acked(posted)
      // It was done at an earlier try, and the stream is past it.
      if (posted.rev <= (this.sender.rev(r.channel) ?? 0)) this.items = this.items.filter((i) => i !== m)
      await this.keep.change([], () => ({ drop: [['outbox', r.id]] }))
    } catch (err) {
      const t = troubleOf(err)
      if (t.passes) return pause(Math.max(t.wait, restMs))
      await this.keep.change([], () => ({ put: [['outbox', { ...r, problem: t.message } as Waiting]] }))
      if (m) {
        m.state = 'failed'
        m.problem = t.message
      }
      this.tell()
    }
  }
}

function byId(a: Row, b: Row): number {
  return a.id < b.id ? -1 : 1
}
