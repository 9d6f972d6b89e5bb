import type { Change, WireChannel, WireMessage } from '../wire'

/** A channel's state on the fake server. */
export interface Room {
  info: Omit<WireChannel, 'is_member' | 'member_count'>
  members: Set<string>
  log: (Change & { rev: number })[]
  messages: WireMessage[]
  replies: Map<string, WireMessage[]>
  read: Map<string, string>
  /** The message count at the time each user joined. */
  joined: Map<string, number>
  keys: Map<string, WireMessage>
}
