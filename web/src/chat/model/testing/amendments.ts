import type { Amendment, Event, WireMessage, WireReadState } from '../wire'
import type { Room } from './room'

interface Server {
  readonly messages: ReadonlyMap<string, WireMessage>
  room(id: string): Room
  emit(userId: string, e: Event): void
  state(channelId: string, userId: string): WireReadState
  append(channelId: string, c: Amendment): void
}

/** The fake server's edits, deletions, reactions and pins. See docs/api/messages.md. */
export class Amendments {
  constructor(readonly server: Server) {}

  edit(m: WireMessage, text: string): void {
    if (m.deleted) return
    const e = this.#log(m, { type: 'message_edited', text })
    Object.assign(m, { text, version: e.rev, edited_ts: e.ts })
  }

  delete(m: WireMessage): void {
    if (m.deleted) return
    Object.assign(m, { text: '', deleted: true, reactions: undefined, pinned_by: undefined, edited_ts: undefined })
    const room = this.server.room(m.channel_id)
    for (const e of room.log) {
      if (e.type === 'message' && e.message.message_id === m.message_id)
        Object.assign(e.message, { text: '', deleted: true })
      if (e.type === 'message_edited' && e.message_id === m.message_id) e.text = undefined
    }
    const root = this.server.messages.get(m.thread_root ?? '')
    if (root) root.deleted_reply_count = (root.deleted_reply_count ?? 0) + 1
    this.#log(m, { type: 'message_deleted', deleted_reply_count: root?.deleted_reply_count })
    for (const user of room.members)
      this.server.emit(user, { type: 'read_state', ...this.server.state(m.channel_id, user) })
  }

  react(m: WireMessage, by: string, name: string, on: boolean): void {
    const was = m.reactions?.find((r) => r.name === name)?.user_ids ?? []
    if (m.deleted || was.includes(by) === on) return
    const user_ids = on ? [...was, by] : was.filter((id) => id !== by)
    const count = user_ids.length
    m.reactions = [...(m.reactions ?? []).filter((r) => r.name !== name), ...(count ? [{ name, count, user_ids }] : [])]
    this.#log(m, { type: on ? 'reaction_added' : 'reaction_removed', by, name, count: count || undefined })
  }

  pin(m: WireMessage, by: string, on: boolean): void {
    if (m.deleted) return
    m.pinned_by = on ? by : undefined
    this.#log(m, { type: on ? 'pin_added' : 'pin_removed', by })
  }

  #log(m: WireMessage, change: Pick<Amendment, 'type'> & Partial<Amendment>): Amendment {
    const { channel_id, message_id, user_id: by } = m
    const e = {
      channel_id,
      message_id,
      thread_root: m.thread_root ?? undefined,
      by,
      rev: 0,
      ts: new Date().toISOString(),
      ...change,
    }
    this.server.append(channel_id, e)
    m.rev = e.rev
    return e
  }

  handle(
    method: string,
    m: WireMessage,
    [action, name = '']: string[],
    user: string,
    body: Record<string, unknown>,
  ): object {
    if (body.version && body.version !== m.version) return { kind: 'conflict', detail: 'the message has changed' }
    if (action === 'reactions') this.react(m, user, name, method === 'PUT')
    else if (action === 'pin') this.pin(m, user, method === 'PUT')
    else if (method === 'PATCH') this.edit(m, String(body.text))
    else this.delete(m)
    return { rev: m.rev }
  }
}
