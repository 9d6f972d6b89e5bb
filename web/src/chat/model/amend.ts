import type { Amendment, MessageChange, WireMessage, WireReaction } from './wire'

/** The server lists this many users per reaction, plus the caller. */
const reactionUsersMax = 50

/** Returns the ID of the message that a change is about, and the ID of its thread's root or ''. */
export function targetOf(e: MessageChange): { id: string; root: string } {
  const { message_id, thread_root } = e.type === 'message' ? e.message : e
  return { id: message_id, root: thread_root ?? '' }
}

/** Returns the reply that a change sends to the channel, if any. */
export function broadcastOf(e: MessageChange): WireMessage['broadcast_of'] {
  return e.type === 'message' ? e.message.broadcast_of : undefined
}

/**
 * Returns a message with a change applied, as seen by the user `me`. It ignores changes to other messages and changes
 * that the message already reflects, so callers can replay the stream over a copy of unknown age.
 */
export function applyChange(m: WireMessage, e: MessageChange, me: string): WireMessage {
  if (e.channel_id !== m.channel_id) return m
  if (broadcastOf(e)?.message_id === m.message_id) return asBroadcast(m, true)
  const { id, root } = targetOf(e)
  if (root === m.message_id) {
    if (e.type === 'message') return withReplies(m, { reply_count: e.message.seq, last_reply_ts: e.message.ts })
    return withReplies(m, { deleted_reply_count: e.deleted_reply_count })
  }
  if (e.type === 'message' || id !== m.message_id || m.deleted || e.rev <= (m.rev ?? 0)) return m
  return { ...amended(m, e, me), rev: e.rev }
}

function amended(m: WireMessage, e: Amendment, me: string): WireMessage {
  switch (e.type) {
    case 'message_edited': {
      const added = e.added_files?.filter(({ id }) => !m.files?.some((file) => file.id === id))
      const all = added ? [...(m.files ?? []), ...added] : m.files
      const files = all?.filter(({ id }) => !e.removed_file_ids?.includes(id))
      // Catch-up omits the text if the message was deleted later. Only a message with files can be edited to no text.
      return e.text || files?.length
        ? { ...m, text: e.text ?? '', rich: e.rich, files, version: e.rev, edited_ts: e.ts }
        : tombstone(m)
    }
    case 'preview_removed':
      return { ...m, removed_previews: [...(m.removed_previews ?? []), ...(e.removed_previews ?? [])] }
    case 'message_deleted':
      return tombstone(m)
    case 'reaction_added':
    case 'reaction_removed':
      return { ...m, reactions: reacted(m.reactions ?? [], e, me) }
    case 'pin_added':
      return { ...m, pinned_by: e.by }
    case 'pin_removed':
      return { ...m, pinned_by: undefined }
  }
}

function reacted(reactions: readonly WireReaction[], e: Amendment, me: string): WireReaction[] {
  const { name = '', count = 0 } = e
  const all = new Map(reactions.map((r) => [r.name, r]))
  const users = (all.get(name)?.user_ids ?? []).filter((id) => id !== e.by)
  if (e.type === 'reaction_added' && (users.length < reactionUsersMax || e.by === me)) users.push(e.by)
  return [...all.set(name, { name, count, user_ids: users }).values()].filter((r) => r.count > 0)
}

export function tombstone(m: WireMessage): WireMessage {
  const removed = {
    files: undefined,
    rich: undefined,
    edited_ts: undefined,
    reactions: undefined,
    pinned_by: undefined,
  }
  return { ...m, ...removed, deleted: true, text: '' }
}

/** Combines two copies of a message. A deletion is final; otherwise the higher rev wins, and `received` wins a tie. */
export function mergeCopies(known: WireMessage, received: WireMessage): WireMessage {
  const keep = !received.deleted && (known.deleted || (known.rev ?? 0) > (received.rev ?? 0))
  const [newer, older] = keep ? [known, received] : [received, known]
  return asBroadcast(withReplies(newer, older), older.broadcast)
}

/** Marks a reply as sent to the channel. That is final, and does not change the reply's rev. */
function asBroadcast(m: WireMessage, broadcast: boolean | undefined): WireMessage {
  return broadcast && !m.broadcast ? { ...m, broadcast } : m
}

/** Raises a message's reply counters. They never decrease, and a new reply does not change the message's rev. */
function withReplies(m: WireMessage, counters: Partial<WireMessage>): WireMessage {
  const { reply_count = 0, last_reply_ts = null, deleted_reply_count = 0 } = counters
  if (reply_count > m.reply_count) m = { ...m, reply_count, last_reply_ts }
  return deleted_reply_count > (m.deleted_reply_count ?? 0) ? { ...m, deleted_reply_count } : m
}
