/** Wire types of the HTTP and WebSocket APIs. See docs/api. */
import type { StoredFile } from './file-types'
import type { Rules } from './permissions'
import type { NotificationLevel, RetentionPeriod } from './policy-types'
import type { ChannelSettings, Presence, Rich, Schedule, Section } from './types'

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
  /** The rev of the latest change to the text, reactions or pin. */
  rev?: number
  version?: number
  edited_ts?: string
  deleted?: boolean
  deleted_reply_count?: number
  reactions?: WireReaction[]
  pinned_by?: string
  removed_previews?: readonly string[]
  broadcast?: boolean
  broadcast_of?: { message_id: string; thread_root: string }
  files?: readonly StoredFile[]
  rich?: Rich
}

export interface WireFileInfo extends StoredFile {
  user_id: string
  ts: string
  message_id?: string
  thread_root?: string
}

export interface WireNotificationSettings {
  level: NotificationLevel
  keywords?: string[]
  threads: boolean
  email: boolean
  channels?: Record<string, NotificationLevel>
  email_address?: string
  email_available: boolean
  vapid_public_key: string
  hide_text: boolean
}

export interface WireRetentionResult extends RetentionPeriod {
  channels?: number
  messages?: number
  files?: number
  file_bytes?: number
  at_least?: boolean
  next?: string
}

export interface WireReaction {
  name: string
  count: number
  user_ids: string[]
}

export interface WireChannel extends Partial<ChannelSettings> {
  id: string
  name: string
  topic: string
  private: boolean
  created_ts: string
  is_member: boolean
  member_count: number
  created_by?: string
  kind?: 'dm' | 'group_dm'
  user_ids?: string[]
  closed?: boolean
  bookmarks_version?: number
}

export interface WireUser {
  id: string
  name: string
  display_name: string
  inactive?: boolean
  erased?: boolean
  admin?: boolean
  owner?: boolean
  guest?: boolean
  bot?: boolean
  title?: string
  pronouns?: string
  phone?: string
  time_zone?: string
  status_text?: string
  status_emoji?: string
  status_expires_ts?: string
  avatar_file_id?: string
  profile_version?: number
}

export interface WirePresence {
  user_id: string
  status: Presence
  profile_version?: number
}

export interface WireDnd {
  active: boolean
  snooze_until_ts?: string
  schedule?: Schedule
}

export interface PresenceSettings {
  away: boolean
  dnd: WireDnd
}

export interface WireReadState {
  channel_id: string
  unread_count: number
  mention_count: number
  last_read_message_id: string | null
  reply_mention_count?: number
  read_version?: number
}

export interface WireThreadState {
  channel_id: string
  thread_root: string
  following: boolean
  last_read_seq: number
  unread_count: number
  mention_count: number
}

export interface WireInbox {
  unread_threads: WireThreadState[]
  muted_channel_ids: string[]
  saved_message_ids: string[]
  preferences: Record<string, unknown>
  /** Missing if they are the default ones. */
  sections?: Section[]
}

export interface WireDraft {
  channel_id: string
  thread_root?: string
  text: string
  draft_version: number
}

export interface WireSession {
  id: string
  workspace: { id: string; slug: string; name: string; icon?: string; calls_off?: boolean }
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
  edge_id?: string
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

const amendmentTypes = [
  'message_edited',
  'message_deleted',
  'reaction_added',
  'reaction_removed',
  'pin_added',
  'pin_removed',
  'preview_removed',
] as const

export interface Amendment {
  type: (typeof amendmentTypes)[number]
  channel_id: string
  rev: number
  message_id: string
  thread_root?: string
  by: string
  ts: string
  text?: string
  rich?: Rich
  removed_file_ids?: string[]
  added_files?: WireMessage['files']
  removed_previews?: string[]
  name?: string
  count?: number
  /** The root's counter after the deletion of a reply. */
  deleted_reply_count?: number
}

export type MessageChange = { type: 'message'; channel_id: string; rev: number; message: WireMessage } | Amendment

export function isMessageChange(e: Change): e is MessageChange {
  return e.type === 'message' || amendmentTypes.some((type) => type === e.type)
}

export interface ChannelChange {
  type: 'channel'
  event: 'created' | 'member_joined' | 'member_left' | 'deleted' | 'updated' | 'gained' | 'lost'
  channel_id: string
  rev?: number
  urev?: number
  user_ids?: string[]
  channel?: WireChannel
  settings?: ChannelSettings
  by?: string
  closed?: boolean
}

export type InboxChange = ({ type: 'inbox' } & WireInbox) | ({ type: 'thread_state' } & WireThreadState)

/** The event that delivers an ephemeral message. */
export interface EphemeralEvent {
  type: 'ephemeral'
  ephemeral_id: string
  channel_id: string
  thread_root?: string
  user_id: string
  ts: string
  /** Empty if the event only removes earlier responses. */
  text: string
  rich?: Rich
  command_id?: string
  replace?: boolean
  /** The ID of an ephemeral message to remove. */
  replaces?: string
}

/** What an admin has chosen for a workspace. */
export interface WorkspaceSettings {
  name: string
  icon?: string
  calls_off?: boolean
}

/** The events that the stream passes to its listener. It handles all others itself. */
export type Change =
  | MessageChange
  | ChannelChange
  | InboxChange
  | ({ type: 'draft' } & WireDraft)
  | EphemeralEvent
  | { type: 'presence_batch'; users: WirePresence[] }
  | ({ type: 'presence_settings' } & PresenceSettings)
  | { type: 'emoji_changed' }
  | { type: 'modals'; version: number }
  | { type: 'app_home'; app_id: string }
  | { type: 'mentions_changed' }
  | { type: 'permissions_changed'; permissions: Rules }
  | { type: 'workspace_changed'; workspace: WorkspaceSettings }
  | { type: 'purpose_changed'; channel_id: string; purpose: string }
  | { type: 'channel_notices_changed' }
  | { type: 'user_updated'; user: WireUser }
  | ({ type: 'read_state' } & WireReadState)
  | { type: 'thread_status'; channel_id: string; thread_root: string; user_id: string; status: string }
  | { type: 'typing'; channel_id: string; user_id: string; thread_root?: string }
  | { type: 'presence'; user_id?: string; status: 'online' | 'away' | 'offline' | 'unknown' }
  /** The retention period has removed the channel's messages from before `before_ts`. */
  | { type: 'messages_expired'; channel_id: string; rev: number; before_ts: string }
  /** The client missed more changes than the server will replay, so the channel's cache is stale. */
  | { type: 'reset'; channel_id: string; rev: number }

export type Event =
  | Hello
  | Change
  | ErrorEvent
  | ({ type: 'ack'; id: string } & Partial<Posted>)
  | { type: 'pong'; id?: string }
  | { type: 'waiting' }
  | { type: 'resumed'; channel_id: string; rev: number }
  | { type: 'goaway'; reason: string; after_ms: number }

/** The key in a resume frame for the cursor of the user's channel list. */
export const userCursor = '@user'
