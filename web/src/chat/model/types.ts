/**
 * The interface between the chat's data layer and its UI.
 *
 * All properties are reactive: read them in markup or in `$derived`, without subscribing. Async methods reject with a
 * `Problem`, whose `message` can be shown to the user.
 *
 * The model never marks messages as read on its own. The UI calls `markSeen` when the user has seen them.
 */
import type { Apps } from './app-types'
import type { CustomEmojiTable } from './emoji-types'
import type { Attachments, FileVariant, StoredFile } from './file-types'
import type { ChannelNotices } from './notice-types'
import type { Permissions } from './permissions'
import type { Notifications, Recovery, Retention } from './policy-types'

export type { Problem } from './problem'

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
  /** Resolves when the table has loaded, or has failed to. */
  load(): Promise<void>
  /** Returns the emoji for a shortcode such as `tada`, or '' if it is unknown or the table is still loading. */
  symbol(name: string): string
  /** Returns matching emoji, best first, for autocomplete and the picker's search. */
  find(query: string, limit?: number): readonly Emoji[]
  /** The categories shown in the picker. */
  readonly groups: readonly { readonly name: string; readonly emoji: readonly Emoji[] }[]
}

export interface Emoji {
  readonly name: string
  /** The character, or the shortcode of a custom emoji. */
  readonly symbol: string
  readonly custom?: boolean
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

export interface UserGroup {
  readonly id: string
  /** In lower case, without the @. */
  readonly handle: string
  readonly name: string
  readonly description: string
  readonly slack_id?: string
  readonly member_count: number
  readonly is_member: boolean
}

export interface Workspace {
  /** Combines the workspace and user IDs, because two users can sign in to one workspace in the same browser. */
  readonly id: string
  /** The ID of this browser's session. */
  readonly session: string
  /** The session's HTTP API, for lazily loaded screens that keep no state in the model. */
  readonly api: HttpClient
  readonly slug: string
  /** Assigning this or one of the next two properties changes only this page's copy. */
  name: string
  /** The emoji or letters that an admin has chosen for the workspace switcher. */
  icon?: string
  /** True if calls are known not to be set up. */
  callsOff?: boolean
  readonly permissions?: Permissions
  readonly me: User
  readonly status: Status
  /** While `reconnecting`, the server's reason why the workspace is unavailable. Empty if it gave none. */
  readonly outage: string
  /** The user's channels, sorted by name, without direct conversations and archived channels. */
  readonly channels: readonly Channel[]
  /** The open direct conversations, most recently active first. */
  readonly directs: readonly Channel[]
  /** False while `channels` and `directs` hold only what was cached or has arrived so far. */
  readonly channelsLoaded: boolean
  /** The total across unmuted channels and direct conversations. */
  readonly unread: number
  /** The total across all channels and direct conversations, which the title and the badges show. */
  readonly mentions: number
  /** The number of followed threads with unread replies. */
  readonly unreadThreads: number
  /** The number of unread messages and replies that mention the user, for the Mentions view. */
  readonly unreadMentions: number
  /** Unsent and rejected messages in all channels. */
  readonly unsent: readonly Message[]
  /** The unsaved edits of this tab, which persist across reloads. An empty value deletes one. */
  readonly edits: { get(key: string): string | undefined; set(key: string, value: string): void }
  readonly account: Account
  readonly files: Files
  /** Missing in the demo. */
  readonly emoji?: CustomEmojiTable
  /** Missing in the demo, which has no bots. */
  readonly commands?: Commands
  /** Missing in the demo. */
  readonly apps?: Apps
  /** Missing in the demo. */
  readonly lookup?: {
    /** Returns the active users whom a text mentions but who are not in the channel. */
    nonMembers(channelId: string, text: string): Promise<User[]>
    /** Reports whether a name is that of a cached user or group. */
    isName(name: string): boolean
    /** Returns those of up to 200 user IDs that belong to a channel's members. */
    membersAmong(channelId: string, ids: readonly string[]): Promise<Set<string>>
  }
  /** Missing in the demo. */
  readonly groups?: {
    readonly all: readonly UserGroup[]
    /** Returns the group with an ID or a handle. */
    get(key: string): UserGroup | undefined
    load(maxAgeMs?: number): Promise<void>
  }
  readonly notifications: Notifications
  readonly retention: Retention
  /** Missing in the demo, except in its `locked` state. */
  readonly recovery?: Recovery
  /** Missing in the demo, except in its `notices` state. */
  readonly channelNotices?: ChannelNotices

  /** The followed threads, with the latest reply first. */
  readonly threadList: Feed<ThreadEntry>
  /** The messages and replies that mention the user, newest first. */
  readonly mentionList: Feed<MentionEntry>
  readonly savedList: Feed<Entry>
  /** The user's messages that others have reacted to, most recently reacted to first. */
  readonly reactionList: Feed<Entry>
  readonly draftList: readonly Draft[]
  readonly sections: Sections
  /** Returns the latest few of a channel's unread messages, oldest first. */
  unreadMessages(channelId: string): Feed<Entry>
  /** Returns a channel's pinned messages. */
  pins(channelId: string): Feed<Entry>

  channel(id: string): Channel | undefined
  /** Returns a user, as a placeholder with `known: false` until the name loads. */
  user(id: string): User

  /** Returns a channel's timeline immediately, starting with cached data. Recently opened timelines stay in memory. */
  open(channelId: string): ChannelTimeline
  thread(channelId: string, rootId: string): Thread
  /** Queues a message for a conversation without opening it. */
  post(channelId: string, text: string): void
  /** Returns a message with its channel, or undefined if it does not exist or the user may not read it. */
  findMessage(channelId: string, id: string): Promise<Entry | undefined>
  /** Reports whether an origin is that of one of the cluster's edges. */
  isEdge(origin: string): boolean
  /** Opens a channel at the given target and returns the message to scroll to. */
  jump(channelId: string, place: JumpTarget): Promise<JumpResult>

  /** Searches messages. Dates in the query use the browser's time zone. */
  search(query: string, options?: SearchOptions): Promise<SearchPage>
  /** Finds channels and users for autocomplete, from the cache and from the server if it responds in time. */
  find(text: string, options?: FindOptions): Promise<Found>
  /** Uploads a file that is not for a message. It keeps `transfer` up to date. */
  upload(file: File, transfer: { id: string; sent: number }, signal: AbortSignal): Promise<StoredFile>
  /** Lists the channels that the user has joined or can join. */
  browse(options?: { query?: string; cursor?: string }): Promise<Page<ChannelInfo>>
  users(options?: { query?: string; cursor?: string }): Promise<Page<User>>
  /** Lists the active users by name. Each word of the query must be part of a user's name or title. */
  directory(query: string, cursor?: string): Promise<Page<User>>
  /** Lists a channel's members by name. The query works as in `directory`. */
  members(channelId: string, cursor?: string, query?: string): Promise<Page<User>>

  createChannel(channel: { name: string; topic?: string; private?: boolean }): Promise<Channel>
  join(channelId: string): Promise<Channel>
  /** Rejects with kind `conflict` if the user is the last member of a private channel, unless `last` is true. */
  leave(channelId: string, last?: boolean): Promise<void>
  invite(channelId: string, userIds: readonly string[]): Promise<void>
  remove(channelId: string, userId: string): Promise<void>
  /** Mutes or unmutes a channel on all devices. A muted channel sends no notifications, and its badge counts only mentions. */
  mute(channelId: string, muted: boolean): Promise<void>
  updateChannel(channelId: string, change: Partial<ChannelSettings>): Promise<void>
  /** Loads a channel's description, or replaces it with `text`. */
  describe(channelId: string, text?: string): Promise<void>
  /** Marks a channel as read up to a message, or else up to its latest one. */
  markRead(channelId: string, messageId?: string): Promise<void>
  /** Marks all channels, threads and mentions as read. */
  markAllRead(): Promise<void>

  /** Opens the direct conversation with up to 8 other users. An empty list opens the user's notes to self. */
  openDirect(userIds: readonly string[]): Promise<Channel>
  /** Removes a conversation from `directs` until its next message. Its history is kept. */
  closeDirect(channelId: string): Promise<void>
  /** Lists all of the user's direct conversations, including closed ones. */
  browseDirects(cursor?: string): Promise<Page<Channel>>

  /** Lists the user's active sessions. */
  devices(): Promise<readonly Device[]>
  revokeSession(id: string): Promise<void>

  /**
   * Subscribes to the messages that the user's notification settings select, except during do not disturb. Returns a
   * function that unsubscribes.
   */
  onNotice(listener: (notice: Notice) => void): () => void
  /** Missing in the demo. */
  readonly notices?: {
    /** Changes whenever the result of `isObsolete` may have. */
    readonly version: number
    /** Reports whether a message is known to be read or deleted. */
    isObsolete(message: Pick<Message, 'id' | 'channelId' | 'threadRoot'>): boolean
  }
  /** Counts the connections to the server, including those that replace another without a change of `status`. */
  readonly connections?: number
}

/** Sends a session's requests, with retries and failover. */
export interface HttpClient {
  get<T>(path: string, query?: RequestOptions['query'], signal?: AbortSignal): Promise<T>
  post<T>(path: string, body?: unknown, options?: RequestOptions): Promise<T>
  call<T>(method: string, path: string, options?: RequestOptions): Promise<T>
}

export interface RequestOptions {
  query?: Record<string, string | number | boolean | undefined>
  body?: unknown
  /** Set to false if the request must not be retried after an unknown outcome. */
  idempotent?: boolean
  signal?: AbortSignal
  headers?: Record<string, string>
  /** Replaces the default timeout. */
  timeoutMs?: number
  /** Returns the response as a Blob instead of parsing it as JSON. */
  blob?: boolean
  /** Receives each line of a response that streams JSON lines. The timeout then applies between lines. */
  onLine?: (value: unknown) => void
}

export interface Page<T> {
  readonly items: readonly T[]
  /** The `cursor` for the next page. Absent on the last page. */
  readonly next?: string
}

/** A list from the server. It loads when a component first reads it, and stays current while it is displayed. */
export interface Feed<T> {
  readonly items: readonly T[]
  /** True until the first page has loaded or failed. */
  readonly loading: boolean
  /** The error message if the list failed to load. `reload()` retries. */
  readonly problem?: string
  readonly hasMore: boolean
  more(): Promise<void>
  reload(): Promise<void>
}

/** A message outside its timeline. `message.id` is unique within a feed. */
export interface Entry {
  readonly message: Message
  readonly channel: ChannelInfo
}

/** A followed thread. `message` is its root, and `message.newReplies` is its unread count. */
export interface ThreadEntry extends Entry {
  /** Up to three of the latest replies, oldest first. */
  readonly latest: readonly Message[]
}

export interface MentionEntry extends Entry {
  /** True until the user reads the message in its channel, or the reply in its thread. */
  readonly unread: boolean
}

/** The unsent text of a channel, or of a thread if `rootId` is set. */
export interface Draft {
  readonly channelId: string
  readonly rootId: string
  readonly text: string
  /** True if the server has refused the text, so that other devices do not have it. */
  readonly localOnly: boolean
  discard(): void
}

/** The sections of the user's sidebar. The server stores them, so they are the same on all devices. */
export interface Sections {
  /** In display order. It always includes `starred`, `channels` and `directs`. */
  readonly all: readonly Section[]
  create(id: string, name: string): Promise<void>
  change(id: string, change: SectionChange): Promise<void>
  delete(id: string): Promise<void>
  /** Moves a conversation to a section, or back to `channels` or `directs` if the section is undefined. */
  move(channelId: string, sectionId: string | undefined): Promise<void>
  /** Stars a conversation, or returns it to the section that it was in before. */
  star(channelId: string, on: boolean): Promise<void>
}

export interface Section {
  readonly id: string
  /** Only custom sections have a name. */
  readonly name?: string
  readonly collapsed: boolean
  /** The conversations that the user has moved here. */
  readonly channel_ids: readonly string[]
}

export interface SectionChange {
  readonly name?: string
  readonly collapsed?: boolean
  /** The new index in `Sections.all`. */
  readonly position?: number
}

/** The user's own settings. The server stores them, so they apply on all devices. */
export interface Account {
  readonly preferences: Preferences
  /** Applies the change immediately, and reverts it if the request fails. */
  setPreferences(change: Partial<Preferences>): Promise<void>
  updateProfile(change: Partial<Profile>): Promise<void>
  /** Uploads a profile picture, or removes it if the argument is undefined. */
  setAvatar(picture: File | undefined): Promise<void>
  /** Sets the status, or clears it if the argument is undefined. */
  setStatus(status: UserStatus | undefined): Promise<void>
  /** True if the user has chosen to appear away. */
  readonly away: boolean
  setAway(away: boolean): Promise<void>
  readonly dnd: DoNotDisturb
  /** Pauses notifications until a time in Unix ms. Zero ends the snooze. */
  snooze(until: number): Promise<void>
  /** Sets or removes the schedule. If the profile has no time zone, it is set to the browser's. */
  setSchedule(schedule: Schedule | undefined): Promise<void>
}

export interface Preferences {
  /** If false, Ctrl+Enter sends and Enter inserts a newline. */
  readonly enterSends: boolean
  /** Whether a message that notifies the user also plays a sound. */
  readonly sound?: boolean
  /** If true, the composer does not show formatting. */
  readonly plainText?: boolean
  /** The default skin tone of emoji, from 2 to 6. */
  readonly skinTone?: number
  /** The IDs of the sidebar's sections that list the most recently active conversation first. */
  readonly sortByActivity?: readonly string[]
  /** Set by earlier clients. It applies to browsers in which the user has not turned notifications on or off. */
  readonly notices?: 'mentions' | 'none'
  /** This and the following preference are undefined until the user makes a choice. */
  readonly theme?: string
  readonly language?: string
  /** The language of the browser that was opened last. The server writes in it if `language` is not set. */
  readonly browserLanguage?: string
}

export interface DoNotDisturb {
  /** True while the snooze or the schedule pauses notifications. */
  readonly active: boolean
  /** The end of the snooze in Unix ms, or 0 if there is none. */
  readonly snoozeUntil: number
  readonly schedule?: Schedule
}

/** A recurring do-not-disturb period in the user's time zone. It can extend past midnight. */
export interface Schedule {
  /** The days on which the period starts, where 0 is Sunday. */
  readonly days: readonly number[]
  /** A time of day such as `22:00`. */
  readonly start: string
  readonly end: string
}

export interface Profile {
  readonly displayName: string
  readonly title: string
  readonly pronouns: string
  readonly phone: string
  /** An IANA name such as `Europe/Berlin`, or '' if it is not set. */
  readonly timeZone: string
}

export interface UserStatus {
  readonly text: string
  /** An emoji name without colons, or ''. */
  readonly emoji: string
  /** The expiry in Unix ms, or 0 if there is none. */
  readonly expires: number
}

export type Presence = 'online' | 'away' | 'dnd' | 'offline' | 'unknown'

/** The model subscribes to a user's presence and profile while a component displays `presence`, `status` or `label`. */
export interface User extends Profile {
  readonly id: string
  readonly name: string
  /** The display name, followed by the username if it is ambiguous. */
  readonly label: string
  readonly presence: Presence
  /** Undefined if the user has no status or it has expired. */
  readonly status: UserStatus | undefined
  /** The file ID of the profile picture, or ''. */
  readonly avatar: string
  readonly admin: boolean
  /** An owner is also an admin. */
  readonly owner: boolean
  readonly guest: boolean
  readonly bot: boolean
  readonly inactive: boolean
  /** False while the name is being loaded. */
  readonly known: boolean
}

export interface ChannelSettings {
  /** For a direct conversation, the labels of `users`, separated by commas. */
  readonly name: string
  readonly topic: string
  readonly archived: boolean
  /** Whether new users join the channel automatically. */
  readonly default: boolean
  /** Whether only admins and `posters` can post. */
  readonly announcement: boolean
  /** User IDs. */
  readonly posters: readonly string[]
}

export interface ChannelInfo extends ChannelSettings {
  readonly id: string
  /** True for a direct conversation. */
  readonly direct: boolean
  /** The other users in a direct conversation, or only the user in notes to self. Empty for a channel. */
  readonly users: readonly User[]
  readonly private: boolean
  readonly isMember: boolean
  readonly memberCount: number
  readonly created: number
}

export interface Channel extends ChannelInfo {
  readonly unread: number
  /** Unread mentions, including those in threads. In an unmuted direct conversation, every unread message counts. */
  readonly mentions: number
  readonly muted: boolean
  /** True if the channel was deleted, or is private and the user is not a member. Its timelines are then empty. */
  readonly noAccess: boolean
  /** True for a direct conversation whose other users are all deactivated. */
  readonly deactivated: boolean
  /** Whether the user can post top-level messages. */
  readonly canPost: boolean
  /** Whether the user can reply, react and pin. */
  readonly canReply: boolean
  /** The settings that the user can change. */
  readonly editable: readonly (keyof ChannelSettings)[]
  /** The user who set the topic, if this page has received that change. */
  readonly topicAuthor?: User
  /** Changes with the channel's bookmarks. It is not set while there are none. */
  readonly bookmarksVersion?: number
  /** Whether the channel has an unsent draft. */
  readonly hasDraft: boolean
  /** What the channel is for. It is undefined until `Workspace.describe` has loaded it. */
  readonly description?: string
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
  /** A message with files can have empty text. */
  readonly files: readonly StoredFile[]
  /** The uploads that an unsent message waits for, in the tab that runs them. */
  readonly attachments?: Attachments
  /** A bot's blocks, attachments and author override. `text` then holds their plain form. */
  readonly rich?: Rich
  readonly state: MessageState
  /** The error message if sending failed. */
  readonly problem?: string
  /** The ID of the thread's root message. Empty for a top-level message. */
  readonly threadRoot: string
  /** The number of replies, excluding deleted ones. */
  readonly replyCount: number
  /** The number of unread replies, if the user follows the thread. */
  readonly newReplies: number
  readonly lastReply: number
  /** The users who last replied, most recent first. Reading it may send a request. */
  readonly participants: readonly User[]
  readonly mentionsMe: boolean
  readonly imported: boolean
  /** `retry` and `discard` apply only to `failed` messages. */
  retry(): void
  discard(): void

  /** The time of the last edit in Unix ms, or 0. */
  readonly edited: number
  /** Changes with every edit. */
  readonly version: number
  /** A deleted message is empty. Timelines omit it unless it has replies, and feeds unless it is a thread's root. */
  readonly deleted: boolean
  readonly reactions: readonly Reaction[]
  /** The IDs of the page previews and linked messages that the author has removed. */
  readonly removedPreviews: readonly string[]
  readonly pinnedBy: User | undefined
  readonly saved: boolean
  /** Whether the user follows the thread that this message starts or belongs to. Reading it may send a request. */
  readonly following: boolean
  /** True for a reply that was also sent to the channel. */
  readonly broadcast: boolean
  /** Set on the channel's copy of such a reply. */
  readonly broadcastOf: { readonly rootId: string; readonly replyId: string } | undefined
  /** The root of that reply's thread, once it has loaded. Reading it may send a request. */
  readonly broadcastRoot: Message | undefined
  readonly canEdit: boolean
  readonly canDelete: boolean

  /** Pass the `version` from when editing began. Rejects with kind `conflict` if the text has changed since then. */
  edit(text: string, version?: number, removeFileIds?: readonly string[]): Promise<void>
  removePreview(id: string): Promise<void>
  delete(): Promise<void>
  /** Adds or removes the user's reaction immediately, and reverts that if the request fails. */
  react(name: string, on: boolean): Promise<void>
  pin(on: boolean): Promise<void>
  save(on: boolean): Promise<void>
  follow(on: boolean): Promise<void>
  /** Marks this message and the earlier ones of its channel or thread as read. */
  markRead(): void
  /** Marks this message and later ones as unread. Its timeline ignores `markRead` until the user reopens it or posts. */
  markUnread(): Promise<void>
}

/** The Slack content of a bot's message. The server stores blocks and attachments as the bot sent them. */
export interface Rich {
  /** The message's own text in Slack's mrkdwn. It is not displayed if there are blocks. */
  readonly text?: string
  readonly blocks?: readonly unknown[]
  readonly attachments?: readonly unknown[]
  readonly username?: string
  readonly icon_emoji?: string
  readonly icon_url?: string
  /** True if `text` has no formatting. */
  readonly literal?: boolean
  /** True if a typed @name is a mention. */
  readonly link_names?: boolean
  readonly no_previews?: boolean
  /** Set if the bot streams the message. It is 'open' while the bot is writing. */
  readonly stream?: 'open' | 'stopped'
}

export interface Reaction {
  /** The emoji name, without colons. */
  readonly name: string
  readonly count: number
  readonly mine: boolean
  /** About the first 50 users who reacted. */
  readonly userIds: readonly string[]
}

/** A sliding window of at most a few hundred messages, oldest first. */
export interface Timeline {
  readonly items: readonly Message[]
  /** True while the timeline is empty and its first page is loading. */
  readonly loading: boolean
  /** The error message if the first page failed to load. `reload()` retries. */
  readonly problem?: string
  /** True while `items` are cached messages that stand in for a slow or failed load. They are not marked as read. */
  readonly provisional?: boolean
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
  /** Set to false while the user cannot see the timeline. Messages that arrive then get the "New" divider. */
  watched: boolean
  /** Where the user has scrolled to, or undefined at the end. The timeline opens there again. */
  position?: ScrollPosition
  /** The ID of a message that following new ones must not scroll out of view, or ''. Scrolling by the user clears it. */
  holdAt: string
  /** The ID of the first unread one of `items`, or ''. */
  readonly nextUnread: string
  hasUnreadBefore(messageId: string): boolean
  /** Moves the window to the first unread message. */
  toUnread(): Promise<void>

  /** Queues a message and shows it immediately as `sending`. `broadcast` also sends a reply to the channel. */
  post(text: string, options?: PostOptions): void
  /** The users whom the last post mentioned but who are not in the channel. Assign `[]` to dismiss the hint. */
  nonMembers: readonly User[]
  /** Sends a rate-limited typing indicator. Call it on every keystroke. */
  typing(): void
  readonly typists: readonly User[]
  /** What a bot is doing in this thread or in a thread of this channel, such as "Ada is thinking". May be empty. */
  readonly botStatus: string
  /** The unsent text. It persists across reloads, and is synchronized with the user's other devices. */
  draft: string
  /** Whether a thread's draft is also for the channel. It persists across reloads. */
  broadcast: boolean
  readonly attachments: Attachments
  /** Marks a range of messages that are on the screen as read, unless an earlier message is unread. */
  markSeen(firstId: string, lastId: string): void
  /** Marks everything up to this message as read, because the user has chosen to skip to it. */
  markRead(messageId: string): void
}

/** The top visible message, and the distance in pixels from the top of the list to its own. */
export interface ScrollPosition {
  readonly messageId: string
  readonly offset: number
}

export interface PostOptions {
  readonly broadcast?: boolean
  /** Moves the draft's files to the message, which is sent when they are uploaded. */
  readonly attach?: boolean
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
  /** Ranks the members of this channel first. */
  readonly channelId?: string
  /** The IDs of the users who rank before all others, best first. */
  readonly preferred?: readonly string[]
  /** Searches only the cache, so that results arrive before the next keystroke. */
  readonly known?: boolean
  /** Waits longer for the server, for a caller that already shows the cached results. */
  readonly patient?: boolean
}

export interface Found {
  /** Never includes direct conversations. */
  readonly channels: readonly ChannelInfo[]
  readonly users: readonly User[]
  /** The IDs of those users who are known not to be in the channel of the options. */
  readonly nonMembers?: readonly string[]
}

export interface Device {
  readonly id: string
  readonly name: string
  readonly here: boolean
  readonly created: number
  readonly seen: number
}

export interface Notice {
  readonly kind: 'mention' | 'reply' | 'direct' | 'message'
  readonly message: Message
  readonly channel: Channel
}

export interface Files {
  /** Returns a URL for an `<img>` or a link, or '' after failover. Such URLs work only at the edge that set the cookie. */
  url(fileId: string, variant: FileVariant): string
  /** Returns the URL of a file's content if the page's own edge has recovered since a failover, and '' otherwise. */
  recoveredUrl(fileId: string): Promise<string>
  /** Fetches an image from any edge, with retries, and returns a `blob:` URL that the model owns. */
  imageUrl(fileId: string, variant: FileVariant): Promise<string>
  /** Fetches a file from any edge. The blob is untyped, so the browser never renders it as a page. */
  download(fileId: string): Promise<Blob>
  /** Returns the files of a channel and its threads, newest first. */
  list(channelId: string): Feed<FileEntry>
  /** Returns the workspace's storage use in bytes. A quota of 0 means unlimited. */
  usage(): Promise<{ readonly used: number; readonly quota: number }>
}

export interface FileEntry {
  readonly file: StoredFile
  readonly author: User
  readonly time: number
  readonly message: { readonly id: string; readonly channelId: string; readonly threadRoot: string }
}

/** The workspace's slash commands, and the ephemeral messages that bots have sent to the user. */
export interface Commands {
  /** Returns the commands whose names start with `prefix`. With `cachedOnly`, it does not wait for the server. */
  find(prefix: string, cachedOnly: boolean): Promise<readonly Command[]>
  /** Shows the result of a built-in command as an ephemeral message. */
  showResult(timeline: Timeline, id: string, text: string): void
  /** Returns a timeline's ephemeral messages, oldest first. */
  ephemerals(timeline: Timeline): readonly Ephemeral[]
  dismiss(id: string): void
}

/** A slash command. `name` has no slash. */
export interface Command {
  readonly name: string
  readonly description?: string
  readonly usage_hint?: string
  readonly builtin?: boolean
}

/** A message that only this user sees. It is lost when the page reloads. */
export interface Ephemeral {
  readonly id: string
  readonly channelId: string
  readonly time: number
  /** A bot, or undefined for the result of a built-in command. */
  readonly author?: User
  readonly text: string
  readonly body: readonly Block[]
  readonly rich?: Rich
}

/**
 * A block of parsed message text. All strings must be rendered as text, never as HTML. `href` is always an http, https
 * or mailto URL.
 */
export type Block =
  | { readonly type: 'paragraph'; readonly content: readonly Inline[] }
  | { readonly type: 'quote'; readonly content: readonly Block[] }
  /** `language` is the lowercase name after the opening fence. */
  | { readonly type: 'code'; readonly text: string; readonly language?: string; readonly marks?: readonly Mark[] }
  | List

/** A bulleted or numbered list. Either all of its items have a number or none has. */
export interface List {
  readonly type: 'list'
  readonly items: readonly ListItem[]
}

export interface ListItem {
  /** The number that the author typed. */
  readonly number?: number
  readonly content: readonly Inline[]
  readonly lists: readonly List[]
}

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
   * A mention of a user or a user group. Show the user's label or the group's handle, or `label` if neither is known.
   * `typed` is set if the author typed a name.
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
  /** A shortcode such as `:tada:`. Show it with `Emoji.svelte`. */
  | { readonly type: 'emoji'; readonly name: string; readonly hit?: boolean }
