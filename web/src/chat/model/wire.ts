/** Wire types of the HTTP and WebSocket APIs. See docs/api/protocol.md. */

export interface WireMessage {
  message_id: string
  channel_id: string
  seq: number
  ts: string
  user_id: string
  text: string
  thread_root: string | null
  reply_count: number
  last_reply_ts: string | null
  client_msg_id?: string
  imported?: boolean
}

export interface WireChannel {
  id: string
  name: string
  topic: string
  private: boolean
  created_ts: string
  is_member: boolean
  member_count: number
}

export interface WireUser {
  id: string
  name: string
  display_name: string
  inactive?: boolean
}

export interface WireReadState {
  channel_id: string
  unread_count: number
  mention_count: number
  last_read_message_id: string | null
}

export interface WireSession {
  id: string
  workspace: { id: string; slug: string; name: string }
  user: { id: string; name: string; display_name: string }
  device: string
  created_ts: string
  seen_ts: string
  here?: boolean
  /** True if the session's cell is unavailable. */
  away?: boolean
}

export interface WirePage {
  messages: WireMessage[]
  has_more: boolean
}

export interface Highlight {
  start: number
  end: number
}

export interface WireSearch {
  messages: (WireMessage & { highlights: Highlight[] })[]
  has_more: boolean
  next_cursor?: string
  degraded?: boolean
  covered_from?: string
}

export interface Posted {
  message_id: string
  ts: string
  seq: number
  rev: number
}

export interface Hello {
  type: 'hello'
  workspace_id: string
  user_id: string
  urev: number
  channels: { id: string; rev: number }[]
}

export interface ErrorEvent {
  type: 'error'
  id?: string
  channel_id?: string
  kind: string
  detail: string
  field?: string
  outcome?: string
  retry_ms?: number
}

/** The events that the stream passes to its listener. It handles all others itself. */
export type Change =
  | { type: 'message'; channel_id: string; rev: number; message: WireMessage }
  | {
      type: 'channel'
      event: 'created' | 'member_joined' | 'member_left' | 'deleted' | 'gained' | 'lost'
      channel_id: string
      rev?: number
      urev?: number
      user_ids?: string[]
      channel?: WireChannel
    }
  | ({ type: 'read_state' } & WireReadState)
  | { type: 'typing'; channel_id: string; user_id: string }
  | { type: 'presence'; user_id?: string; status: 'online' | 'away' | 'offline' | 'unknown' }
  /** The client missed more changes than the server will replay, so the channel's cache is stale. */
  | { type: 'reset'; channel_id: string; rev: number }

export type Event =
  | Hello
  | Change
  | ErrorEvent
  | ({ type: 'ack'; id: string } & Partial<Posted>)
  | { type: 'pong'; id?: string }
  | { type: 'resumed'; channel_id: string; rev: number }
  | { type: 'goaway'; reason: string; after_ms: number }

/** The key in a resume frame for the cursor of the user's channel list. */
export const userCursor = '@user'
