import type { WireDraft } from '../wire'

/** A user's channel drafts on the fake server. */
export class DraftStore {
  readonly all = new Map<string, WireDraft & { writer: unknown }>()
  readonly #seqs = new Map<string, number>()

  constructor(readonly emit: (draft: WireDraft) => void) {}

  text(channelId: string): string {
    return this.all.get(channelId)?.text ?? ''
  }

  /** Saves a draft, by default as another device. */
  save(channel_id: string, text: string, writer: unknown = 'phone'): WireDraft {
    const draft = { channel_id, text, draft_version: (this.all.get(channel_id)?.draft_version ?? 0) + 1 }
    this.all.set(channel_id, { ...draft, writer })
    this.emit(draft)
    return draft
  }

  handle(method: string, channel_id: string, body: Record<string, unknown>): object {
    if (!channel_id) return { drafts: [...this.all.values()].filter((d) => d.text) }
    const draft = this.all.get(channel_id) ?? { channel_id, text: '', draft_version: 0, writer: '' }
    const [text, seq, key] = [String(body.text), Number(body.client_seq), `${channel_id} ${body.client_id}`]
    if (method === 'GET' || seq <= (this.#seqs.get(key) ?? 0)) return draft
    if (text.length > 7_000) return { kind: 'invalid', detail: 'the draft is too long' }
    if (
      body.draft_version !== draft.draft_version &&
      draft.writer !== body.client_id &&
      draft.text &&
      draft.text !== text
    )
      return { ...draft, conflict: true }
    this.#seqs.set(key, seq)
    return this.save(channel_id, text, body.client_id)
  }
}
