import { sleep } from './api'
import { MessageModel, type MessageDeps } from './message.svelte'
import { channelPath } from './paths'
import { toApiError, translatedError } from './problem'
import { Queue, type QueuedMessage } from './queue'
import { QueuedUploads } from './queued-uploads'
import type { Store } from './store'
import type { Stream } from './stream'
import type { Tabs } from './tabs'
import type { AttachmentsModel, Uploads } from './uploads.svelte'
import type { Posted, WireMessage } from './wire'

/** The server retains idempotency keys for 24 h. A later retry of an unacknowledged message could duplicate it. */
const retryWindowMs = 23 * 3_600_000
const retryDelayMs = 500
/** The delay after a lost response. The stream usually has a new connection by then. */
const resendDelayMs = 100

interface Deps extends MessageDeps {
  readonly store: Store
  readonly stream: Pick<Stream, 'isLive' | 'request' | 'rev'>
  readonly tabs: Pick<Tabs, 'broadcast' | 'lock'>
  readonly uploads: Uploads
}

/** Returns the first message that can be sent. One with uploads delays the later ones of its conversation. */
function nextToSend(rows: readonly QueuedMessage[]): QueuedMessage | undefined {
  const waiting = new Set<string>()
  return rows.find(({ channel, root, uploads, problem }) => {
    if (uploads && !problem) waiting.add(`${channel}/${root}`)
    return !problem && !waiting.has(`${channel}/${root}`)
  })
}

/**
 * The queue of the user's outgoing messages. It stores them until the server acknowledges them and delivers them in
 * order, exactly once. Tabs share the queue, and one tab sends at a time.
 */
export class Outbox {
  /** The messages that have not appeared in their channel yet, in send order. */
  items = $state.raw<readonly MessageModel[]>([])
  #draining = false
  /** Set if the queue may have grown since the running drain last read it. */
  #drainAgain = false
  #count = 0
  readonly #queue: Queue
  readonly #uploads: QueuedUploads

  constructor(readonly ws: Deps) {
    this.#queue = new Queue(ws.store)
    this.#uploads = new QueuedUploads(ws, this.#queue, (id, change) => this.#change(id, change))
  }

  stop(): void {
    this.#uploads.stop()
  }

  #notifyTabs(): void {
    this.ws.tabs.broadcast('outbox')
  }

  /** Loads the stored queue, including messages added by other tabs, and starts sending. */
  async load(): Promise<void> {
    this.#show(await this.#queue.all())
    void this.drain()
  }

  #show(rows: readonly QueuedMessage[]): void {
    this.#uploads.follow(rows)
    const existing = new Map(this.items.map((m) => [m.key, m]))
    const acked = this.items.filter((m) => m.id)
    this.items = [
      ...acked,
      ...rows.filter((r) => !existing.get(r.id)?.id).map((r) => this.#toModel(r, existing.get(r.id))),
    ]
  }

  #toModel(r: QueuedMessage, m?: MessageModel): MessageModel {
    m ??= new MessageModel(this.ws, {
      message_id: '',
      channel_id: r.channel,
      seq: 0,
      ts: new Date(r.time).toISOString(),
      user_id: this.ws.me.id,
      text: r.text,
      thread_root: r.root || null,
      reply_count: 0,
      last_reply_ts: null,
      client_msg_id: r.id,
      broadcast: r.broadcast,
    })
    if (r.files && !m.wire.files) m.wire = { ...m.wire, files: r.files }
    m.attachments = this.#uploads.of(r.id)
    m.state = r.problem ? 'failed' : 'sending'
    m.problem = r.problem
    m.retry = () => void this.#change(r.id, (was) => ({ ...was, problem: undefined, tried: undefined }))
    m.discard = () => void this.#change(r.id)
    return m
  }

  /** Updates or removes a queued message and notifies other tabs. */
  async #change(id: string, change?: (row: QueuedMessage) => QueuedMessage): Promise<void> {
    await (change ? this.#queue.update(id, change) : this.#queue.set(id, undefined))
    await this.load()
    this.#notifyTabs()
  }

  add(channel: string, root: string, text: string, broadcast: boolean, attachments?: AttachmentsModel): MessageModel {
    const now = Date.now()
    const random = crypto.getRandomValues(new Uint32Array(2)).join('-')
    const id = `${String(now).padStart(15, '0')}-${String(this.#count++).padStart(6, '0')}-${random}`
    const files = attachments?.stored
    const uploads = files ? undefined : attachments?.saved
    const row: QueuedMessage = { id, channel, root, text, broadcast, files, uploads, time: now }
    if (attachments && uploads) this.#uploads.add(id, attachments)
    const m = this.#toModel(row)
    this.items = [...this.items, m]
    void this.#queue
      .set(id, row)
      .then(() => this.drain())
      .then(() => this.#notifyTabs())
    return m
  }

  /** Dequeues a message that the server has delivered back. Returns its existing model, if it was queued. */
  onDelivered(m: WireMessage): MessageModel | undefined {
    const key = !m.broadcast_of && m.user_id === this.ws.me.id && m.client_msg_id
    const existing = key && this.items.find((i) => i.key === key)
    if (!existing) return undefined
    this.items = this.items.filter((i) => i !== existing)
    existing.wire = m
    existing.state = 'sent'
    existing.problem = undefined
    void this.#queue.set(key, undefined)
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
    this.#drainAgain = true
    if (this.#draining || !this.ws.stream.isLive) return
    this.#draining = true
    try {
      await this.ws.tabs.lock(async () => {
        while (this.ws.stream.isLive) {
          this.#drainAgain = false
          const rows = await this.#queue.all()
          const next = nextToSend(rows)
          // Another tab may have sent messages that this tab's stream has skipped.
          if (!next) return this.#show(rows)
          await this.#send(next)
        }
      })
    } finally {
      this.#draining = false
    }
    if (this.#drainAgain) await this.drain()
  }

  /** Fixes a message's text before the first attempt, because the server rejects a retry with different text. */
  async #prepare(r: QueuedMessage): Promise<QueuedMessage | undefined> {
    if (r.tried) return r
    const text = r.linked ? r.text : await this.ws.lookup.linkChannels(r.text)
    return this.#queue.update(r.id, (row) => (row.tried ? row : { ...row, text, linked: true, tried: Date.now() }))
  }

  #post(r: QueuedMessage): Promise<Posted> {
    const body = { text: r.text, client_msg_id: r.id, thread_root: r.root || undefined }
    const file_ids = r.files?.length ? r.files.map((f) => f.id) : undefined
    if (!r.broadcast && !file_ids) return this.ws.stream.request({ type: 'post', channel_id: r.channel, ...body })
    // Only the HTTP API supports broadcast replies and files.
    const path = `${channelPath(r.channel)}/messages`
    return this.ws.api.post(path, { ...body, broadcast: r.broadcast || undefined, file_ids })
  }

  async #send(r: QueuedMessage): Promise<void> {
    const m = this.items.find((i) => i.key === r.id)
    try {
      if (r.tried && Date.now() - r.tried > retryWindowMs) {
        throw translatedError('conflict', 'this message may already have been sent; check the channel before retrying')
      }
      const ready = await this.#prepare(r)
      if (!ready) return
      const posted = await this.#post(ready)
      m?.acked(posted)
      // An earlier attempt succeeded, and the stream has already passed its rev.
      if (posted.rev <= (this.ws.stream.rev(r.channel) ?? 0)) this.items = this.items.filter((i) => i !== m)
      await this.#queue.set(r.id, undefined)
    } catch (err) {
      const t = toApiError(err)
      // The message stays queued, and is sent after the user signs in again.
      if (t.kind === 'unauthentic') return sleep(retryDelayMs)
      if (t.retryable) return sleep(Math.max(t.retryAfterMs, t.kind === 'unknown' ? resendDelayMs : retryDelayMs))
      await this.#queue.update(r.id, (row) => ({ ...row, problem: t.message }))
      if (m) {
        m.state = 'failed'
        m.problem = t.message
      }
      this.#notifyTabs()
    }
  }
}
