/**
 * The interface between the chat's data layer and its UI.
 *
 * All properties are reactive: read them in markup or in `$derived`, without subscribing. Async methods reject with a
 * `Problem`, whose `message` can be shown to the user.
 *
 * The model never marks messages as read on its own. The UI calls `markRead` when the user has seen them.
 */

/** The root of the model, with one workspace per session in this browser. */
export interface App {
  /** False until the sessions have been loaded from the cache or the server. */
  readonly ready: boolean
  readonly workspaces: readonly Workspace[]
  readonly emoji: EmojiTable
  workspace(id: string): Workspace | undefined
  /** Returns the workspace and user of a sign-in link without redeeming it. */
  previewLink(link: string): Promise<Invitation>
  /** Redeems a sign-in link (`WORKSPACE.SECRET`, the part of the URL after `#in=`). */
  signIn(link: string): Promise<Workspace>
  /** Ends the session and deletes the workspace's local data. */
  signOut(workspaceId: string): Promise<void>
  /** Closes sockets and stops timers, for tests and page teardown. */
  close(): void
}

/** The emoji table. It loads on first use and is empty until then. */
export interface EmojiTable {
  /** Returns the emoji for a shortcode such as `tada`, or '' if it is unknown or the table is still loading. */
  symbol(name: string): string
  /** Returns matching emoji, best first, for autocomplete and the picker's search. */
  find(query: string, limit?: number): readonly Emoji[]
  /** The categories shown in the picker. */
  readonly groups: readonly { readonly name: string; readonly emoji: readonly Emoji[] }[]
}

export interface Emoji {
  readonly name: string
  readonly symbol: string
}

export interface Invitation {
  readonly workspace: { readonly id: string; readonly name: string }
  readonly user: { readonly name: string; readonly displayName: string }
  readonly expires: number
}

/**
 * The connection status. It changes to `reconnecting` after 3 s without a connection, or to `offline` if the browser
 * reports no network. During shorter outages it stays `online` and messages are queued.
 *
 * `starting` means that no cached or fetched data is available yet. `signedout` means that the session has ended;
 * cached data is still readable.
 */
export type Status = 'starting' | 'online' | 'reconnecting' | 'offline' | 'signedout'

export interface Workspace {
  /** Combines the workspace and user IDs, because two users can sign in to one workspace in the same browser. */
  readonly id: string
  readonly slug: string
  readonly name: string
  readonly me: User
  readonly status: Status
  /** The user's channels, sorted by name. */
  readonly channels: readonly Channel[]
  /** Totals across unmuted channels. The badge shows `mentions`. */
  readonly unread: number
  readonly mentions: number
  /** Unsent and rejected messages in all channels. */
  readonly unsent: readonly Message[]
  /** Up to 30 other users who are known to be online, sorted by name. */
  readonly online: readonly User[]

  channel(id: string): Channel | undefined
  /** Returns a user, as a placeholder with `known: false` until the name loads. */
  user(id: string): User

  /** Returns a channel's timeline immediately, starting with cached data. Recently opened timelines stay in memory. */
  open(channelId: string): ChannelTimeline
  thread(channelId: string, rootId: string): Thread
  /** Opens a channel at the given target and returns the message to scroll to. */
  jump(channelId: string, place: JumpTarget): Promise<JumpResult>

  search(query: string, options?: SearchOptions): Promise<SearchPage>
  /** Finds channels and users for autocomplete, from the cache and from the server if it responds in time. */
  find(text: string, options?: FindOptions): Promise<Found>
  /** Lists the channels that the user has joined or can join. */
  browse(options?: { query?: string; cursor?: string }): Promise<Page<ChannelInfo>>
  users(options?: { query?: string; cursor?: string }): Promise<Page<User>>
  members(channelId: string, cursor?: string): Promise<Page<User>>

  createChannel(channel: { name: string; topic?: string; private?: boolean }): Promise<Channel>
  join(channelId: string): Promise<Channel>
  /** Rejects with kind `conflict` if the user is the last member of a private channel, unless `last` is true. */
  leave(channelId: string, last?: boolean): Promise<void>
  invite(channelId: string, userIds: readonly string[]): Promise<void>
  remove(channelId: string, userId: string): Promise<void>
  /** Mutes or unmutes a channel in this browser only. A muted channel has no badge or notifications. */
  mute(channelId: string, muted: boolean): void

  /** Lists the user's active sessions. */
  devices(): Promise<readonly Device[]>
  revokeSession(id: string): Promise<void>

  /** Subscribes to mentions of the user and replies to their threads. Returns a function that unsubscribes. */
  onNotice(listener: (notice: Notice) => void): () => void
}

export interface Page<T> {
  readonly items: readonly T[]
  /** The `cursor` for the next page. Absent on the last page. */
  readonly next?: string
}

export type Presence = 'online' | 'away' | 'offline' | 'unknown'

export interface User {
  readonly id: string
  readonly name: string
  /** The display name, followed by the username if it is ambiguous. */
  readonly label: string
  readonly presence: Presence
  readonly inactive: boolean
  /** False while the name is being loaded. */
  readonly known: boolean
}

export interface ChannelInfo {
  readonly id: string
  readonly name: string
  readonly topic: string
  readonly private: boolean
  readonly isMember: boolean
  readonly memberCount: number
  readonly created: number
}

export interface Channel extends ChannelInfo {
  readonly unread: number
  readonly mentions: number
  readonly muted: boolean
  /** Whether the channel has an unsent draft. */
  readonly hasDraft: boolean
  /** The time of the last message in Unix ms, or 0 if unknown. */
  readonly lastActivity: number
}

export type MessageState = 'sent' | 'sending' | 'failed'

export interface Message {
  /** The key for `{#each}`. It does not change when the server acknowledges a pending message. */
  readonly key: string
  /** Empty until the server acknowledges the message. */
  readonly id: string
  readonly channelId: string
  readonly author: User
  readonly mine: boolean
  readonly time: number
  readonly text: string
  /** The parsed text (see `Block`), computed on first access. */
  readonly body: readonly Block[]
  readonly state: MessageState
  /** The error message if sending failed. */
  readonly problem?: string
  /** The ID of the thread's root message. Empty for a top-level message. */
  readonly threadRoot: string
  readonly replyCount: number
  /** The number of replies from other users since the thread was last read in this browser. */
  readonly newReplies: number
  readonly lastReply: number
  readonly mentionsMe: boolean
  readonly imported: boolean
  /** `retry` and `discard` apply only to `failed` messages. */
  retry(): void
  discard(): void
}

/** A sliding window of at most a few hundred messages, oldest first. */
export interface Timeline {
  readonly items: readonly Message[]
  /** True while the timeline is empty and its first page is loading. */
  readonly loading: boolean
  /** The error message if the first page failed to load. `reload()` retries. */
  readonly problem?: string
  readonly atStart: boolean
  readonly atEnd: boolean
  /** Loads another page and resolves once `items` is updated. Messages at the opposite end may be evicted. */
  older(): Promise<void>
  newer(): Promise<void>
  /** Moves the window to the newest messages. */
  toEnd(): Promise<void>
  reload(): Promise<void>

  /** Set to false while the user is scrolled up, so that new messages do not evict the ones being read. */
  atBottom: boolean

  /** Queues a message and shows it immediately as `sending`. */
  post(text: string): void
  /** Sends a rate-limited typing indicator. Call it on every keystroke. */
  typing(): void
  readonly typists: readonly User[]
  /** The unsent text. It persists across reloads. */
  draft: string
  /** Marks everything up to this message as read. The read position only moves forward. */
  markRead(messageId: string): void
}

export interface ChannelTimeline extends Timeline {
  readonly channel: Channel | undefined
  /**
   * The ID of the first message that was unread when the channel was opened, or '' if there was none. The "New" divider
   * stays there until the channel is reopened.
   */
  readonly firstUnread: string
}

export interface Thread extends Timeline {
  readonly root: Message | undefined
  readonly channel: Channel | undefined
  readonly firstUnread: string
}

/**
 * A jump target: a message, the first unread message, or the first message from a local date (`2026-03-01`) or
 * timestamp (ms).
 */
export type JumpTarget = { messageId: string; threadRoot?: string } | { unread: true } | { date: string | number }

export interface JumpResult {
  readonly room: ChannelTimeline
  /** The `id` of the message to show; empty if the channel has none. */
  readonly messageId: string
  /** Set if the target is a reply. The caller should open this thread and scroll to `replyId`. */
  readonly thread?: { readonly rootId: string; readonly replyId: string }
}

export interface SearchOptions {
  readonly cursor?: string
  readonly sort?: 'newest' | 'relevant'
  readonly channelId?: string
}

export interface SearchPage extends Page<SearchHit> {
  /** True if the search index is unavailable and only messages since `coveredFrom` were searched. */
  readonly degraded: boolean
  readonly coveredFrom?: number
}

export interface SearchHit {
  readonly message: Message
  readonly channel: ChannelInfo
  /** The parsed text, with `hit: true` on the matches. */
  readonly body: readonly Block[]
}

export interface FindOptions {
  readonly limit?: number
  /** The kinds of results to return. Defaults to both. */
  readonly kinds?: readonly ('channel' | 'person')[]
  /** A hint to rank matches in this channel first. */
  readonly channelId?: string
  /** Searches only the cache, so that results arrive before the next keystroke. */
  readonly known?: boolean
}

export interface Found {
  readonly channels: readonly ChannelInfo[]
  readonly users: readonly User[]
}

export interface Device {
  readonly id: string
  readonly name: string
  readonly here: boolean
  readonly created: number
  readonly seen: number
}

export interface Notice {
  readonly kind: 'mention' | 'reply'
  readonly message: Message
  readonly channel: Channel
}

/**
 * A block of parsed message text. All strings must be rendered as text, never as HTML. `href` is always an http, https
 * or mailto URL.
 */
export type Block =
  | { readonly type: 'paragraph'; readonly content: readonly Inline[] }
  | { readonly type: 'quote'; readonly content: readonly Block[] }
  | { readonly type: 'code'; readonly text: string; readonly marks?: readonly Mark[] }

/** The range of a search match in a code block, in UTF-16 code units. */
export interface Mark {
  readonly start: number
  readonly end: number
}

export type Inline =
  /** May contain line breaks, which must be preserved. */
  | { readonly type: 'text'; readonly text: string; readonly hit?: boolean }
  | { readonly type: 'code'; readonly text: string; readonly hit?: boolean }
  | { readonly type: 'bold' | 'italic' | 'struck'; readonly content: readonly Inline[] }
  /** `address` is set if the label could be mistaken for a different URL. Show it after the label. */
  | { readonly type: 'link'; readonly href: string; readonly content: readonly Inline[]; readonly address?: string }
  /**
   * A user mention. Show `typed` if the author typed a username. Otherwise show the label of `workspace.user(id)`, or
   * `label` if the user is unknown.
   */
  | {
      readonly type: 'person'
      readonly id: string
      readonly label: string
      readonly typed?: string
      readonly hit?: boolean
    }
  | { readonly type: 'everyone'; readonly text: '@channel' | '@here' | '@everyone'; readonly hit?: boolean }
  | { readonly type: 'channel'; readonly id: string; readonly label: string; readonly hit?: boolean }
  /** A shortcode such as `:tada:`. Show `app.emoji.symbol(name)`, or `:name:` if that is empty. */
  | { readonly type: 'emoji'; readonly name: string; readonly hit?: boolean }

/** An error whose message can be shown to the user. */
export interface Problem extends Error {
  /** `offline` if no server was reachable; otherwise the server's error kind, such as `not_found` or `denied`. */
  readonly kind: string
  /** The invalid request field, if any. */
  readonly field?: string
}
