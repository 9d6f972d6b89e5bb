import { applyChange, broadcastOf, mergeCopies, targetOf, tombstone } from './amend'
import { Journal } from './journal'
import { MessageModel, type MessageDeps } from './message.svelte'
import type { Outbox } from './outbox.svelte'
import { ParticipantLoader } from './participants'
import { messagePath } from './paths'
import type { MessageChange, WireMessage } from './wire'

interface Deps extends MessageDeps {
  readonly outbox: Pick<Outbox, 'onDelivered'>
}

/**
 * An identity map of the messages in memory. Timelines, feeds and search results share one model per message, so a
 * change reaches all of them. The references are weak: a message leaves memory with the last list that holds it.
 */
export class Messages {
  readonly #byChannel = new Map<string, Map<string, WeakRef<MessageModel>>>()
  readonly #journal = new Journal<MessageChange>()
  readonly #collected = new FinalizationRegistry<[string, string]>(([channelId, id]) => {
    if (!this.get(channelId, id)) this.#byChannel.get(channelId)?.delete(id)
  })

  readonly participants: ParticipantLoader

  constructor(readonly ws: Deps) {
    this.participants = new ParticipantLoader(ws)
  }

  get(channelId: string, id: string): MessageModel | undefined {
    return this.#byChannel.get(channelId)?.get(id)?.deref()
  }

  /** Returns the model of a message, updated with this copy. A message from the outbox keeps its model. */
  intern(m: WireMessage): MessageModel {
    const queued = this.ws.outbox.onDelivered(m)
    const known = this.get(m.channel_id, m.message_id)
    if (known) {
      known.wire = mergeCopies(known.wire, m)
      return known
    }
    const model = queued ?? new MessageModel(this.ws, m)
    const channel = this.#byChannel.get(m.channel_id) ?? new Map<string, WeakRef<MessageModel>>()
    this.#byChannel.set(m.channel_id, channel.set(m.message_id, new WeakRef(model)))
    this.#collected.register(model, [m.channel_id, m.message_id])
    return model
  }

  /**
   * Runs a request for messages of one channel, or of any if `channelId` is undefined. `build` converts the response
   * with `model`, which applies the changes that arrived in the meantime. `posted` lists the new messages among them.
   */
  load<A, R>(
    channelId: string | undefined,
    request: () => Promise<A>,
    build: (response: A, model: (m: WireMessage) => MessageModel, posted: WireMessage[]) => R,
  ): Promise<R> {
    const me = this.ws.me.id
    const apply = (response: A, changes: readonly MessageChange[]) => {
      const model = (loaded: WireMessage) => {
        const wire = changes.reduce((m, e) => applyChange(m, e, me), loaded)
        const m = this.intern(wire)
        // After a restore from backup, the server's copy can have a lower rev than the stale one.
        return m.stale ? Object.assign(m, { wire, stale: false }) : m
      }
      return build(
        response,
        model,
        changes.flatMap((e) => (e.type === 'message' ? e.message : [])),
      )
    }
    return this.#journal.run(request, apply, channelId)
  }

  fetch(channelId: string, id: string): Promise<MessageModel> {
    const request = () => this.ws.api.get<WireMessage>(messagePath(channelId, id))
    return this.load(channelId, request, (m, model) => model(m))
  }

  /** Applies a change from the stream to its message, its thread's root and the reply that it broadcasts. */
  apply(e: MessageChange): void {
    this.#journal.record(e, e.channel_id)
    if (e.type === 'message') this.get(e.channel_id, e.message.thread_root ?? '')?.replied(e.message)
    for (const id of [...Object.values(targetOf(e)), broadcastOf(e)?.message_id ?? '']) {
      const m = this.get(e.channel_id, id)
      if (m) m.wire = applyChange(m.wire, e, this.ws.me.id)
    }
  }

  /** Marks a channel's messages as stale, because the stream has skipped changes. */
  invalidate(channelId: string): void {
    this.#journal.invalidate(channelId)
    for (const m of this.#of(channelId)) m.stale = true
  }

  /** Erases a channel's messages, including those that a component still holds. */
  erase(channelId: string): void {
    this.#journal.invalidate(channelId)
    for (const m of this.#of(channelId)) m.wire = tombstone(m.wire)
    this.#byChannel.delete(channelId)
  }

  /** Erases a channel's messages from before a time, including those that a component still holds. */
  expire(channelId: string, before: number): void {
    for (const m of this.#of(channelId)) {
      if (m.time >= before) continue
      m.wire = { ...tombstone(m.wire), reply_count: 0, deleted_reply_count: 0 }
      this.#byChannel.get(channelId)?.delete(m.id)
    }
  }

  #of(channelId: string): MessageModel[] {
    return [...(this.#byChannel.get(channelId)?.values() ?? [])].flatMap((ref) => ref.deref() ?? [])
  }
}
