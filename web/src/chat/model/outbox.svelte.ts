import { sleep } from './api'
import type { Store, Row } from './store'
import { MessageModel, type MessageContext } from './message.svelte'
import { toApiError, ApiError } from './problem'
import type { Posted, WireMessage } from './wire'

/** A queued message. Its ID is both its sort key and its idempotency key. */
interface QueuedMessage extends Row {
  channel: string
  root: string
  text: string
  time: number
  /** The time of the first send attempt. Retries are safe only while the server retains the idempotency key. */
  tried?: number
  problem?: string
}

/** The server retains idempotency keys for 24 h. A later retry of an unacknowledged message could duplicate it. */
const retryWindowMs = 23 * 3_600_000
const retryDelayMs = 500

/** The connection that the outbox sends messages over. */
export interface Sender {
  readonly isLive: boolean
  /** Returns the stream's cursor for a channel. */
  rev(channelId: string): number | undefined
  request(frame: Record<string, unknown>): Promise<Posted>
}

/** Runs work under a lock that all tabs of this browser share. */
export type Lock = (work: () => Promise<void>) => Promise<void>

/**
 * The queue of the user's outgoing messages. It stores them until the server acknowledges them and delivers them in
 * order, exactly once. Tabs share the queue, and one tab sends at a time.
 */
export class Outbox {
  /** The messages that have not appeared in their channel yet, in send order. */
  items = $state.raw<readonly MessageModel[]>([])
  #draining = false
  #count = 0

  constructor(
    readonly context: MessageContext,
    readonly store: Store,
    readonly sender: Sender,
    readonly lock: Lock,
    /** Notifies other tabs that the queue has changed. */
    readonly notifyTabs: () => void,
  ) {}

  /** Loads the stored queue, including messages added by other tabs, and starts sending. */
  async load(): Promise<void> {
    const rows = (await this.store.all<QueuedMessage>('outbox')).sort(byId)
    const existing = new Map(this.items.map((m) => [m.key, m]))
    const acked = this.items.filter((m) => m.id)
    this.items = [
      ...acked,
      ...rows.filter((r) => !existing.get(r.id)?.id).map((r) => this.#toModel(r, existing.get(r.id))),
    ]
    void this.drain()
  }

  #toModel(r: QueuedMessage, m?: MessageModel): MessageModel {
    m ??= new MessageModel(this.context, {
      message_id: '',
      channel_id: r.channel,
      seq: 0,
      ts: new Date(r.time).toISOString(),
      user_id: this.context.me.id,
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

  /** Updates or removes a queued message and notifies other tabs. */
  async #change(id: string, change: (row: QueuedMessage) => QueuedMessage | undefined): Promise<void> {
    await this.store.transact([['outbox', id]], ([row]) => {
      const now = row && change(row as QueuedMessage)
      return now ? { put: [['outbox', now]] } : { drop: [['outbox', id]] }
    })
    await this.load()
    this.notifyTabs()
  }

  add(channel: string, root: string, text: string): MessageModel {
    const now = Date.now()
    const random = crypto.getRandomValues(new Uint32Array(2)).join('-')
    const id = `${String(now).padStart(15, '0')}-${String(this.#count++).padStart(6, '0')}-${random}`
    const row: QueuedMessage = { id, channel, root, text, time: now }
    const m = this.#toModel(row)
    this.items = [...this.items, m]
    void this.store
      .transact([], () => ({ put: [['outbox', row]] }))
      .then(() => this.drain())
      .then(this.notifyTabs)
    return m
  }

  /** Dequeues a message that the server has delivered back. Returns its existing model, if it was queued. */
  onDelivered(m: WireMessage): MessageModel | undefined {
    const key = m.client_msg_id
    const existing = key && this.items.find((i) => i.key === key)
    if (!existing) return undefined
    this.items = this.items.filter((i) => i !== existing)
    existing.update(m)
    existing.problem = undefined
    void this.store.transact([], () => ({ drop: [['outbox', key]] }))
    return existing
  }

  /**
   * Drops a channel's acknowledged messages before a reload. They will arrive with the history instead of the stream.
   */
  dropAcked(channelId: string): void {
    this.items = this.items.filter((m) => !m.id || m.channelId !== channelId)
  }

  /** Sends the queued messages while holding the cross-tab lock. */
  async drain(): Promise<void> {
    if (this.#draining || !this.sender.isLive) return
    this.#draining = true
    try {
      await this.lock(async () => {
        while (this.sender.isLive) {
          const rows = (await this.store.all<QueuedMessage>('outbox')).sort(byId)
          const next = rows.find((r) => !r.problem)
          if (!next) return
          await this.#send(next)
        }
      })
    } finally {
      this.#draining = false
    }
  }

  async #send(r: QueuedMessage): Promise<void> {
    const m = this.items.find((i) => i.key === r.id)
    try {
      if (r.tried && Date.now() - r.tried > retryWindowMs) {
        throw new ApiError('conflict', 'this message may already have been sent; check the channel before retrying')
      }
      if (!r.tried)
        await this.store.transact([], () => ({ put: [['outbox', { ...r, tried: Date.now() } as QueuedMessage]] }))
      const frame = { type: 'post', channel_id: r.channel, text: r.text, client_msg_id: r.id }
      const posted = await this.sender.request(r.root ? { ...frame, thread_root: r.root } : frame)
      m?.acked(posted)
      // An earlier attempt succeeded, and the stream has already passed its rev.
      if (posted.rev <= (this.sender.rev(r.channel) ?? 0)) this.items = this.items.filter((i) => i !== m)
      await this.store.transact([], () => ({ drop: [['outbox', r.id]] }))
    } catch (err) {
      const t = toApiError(err)
      if (t.retryable) return sleep(Math.max(t.retryAfterMs, retryDelayMs))
      await this.store.transact([], () => ({ put: [['outbox', { ...r, problem: t.message } as QueuedMessage]] }))
      if (m) {
        m.state = 'failed'
        m.problem = t.message
      }
      this.notifyTabs()
    }
  }
}

function byId(a: Row, b: Row): number {
  return a.id < b.id ? -1 : 1
}
