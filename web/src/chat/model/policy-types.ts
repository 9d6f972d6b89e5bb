/** The model's interface for notification settings and retention. See types.ts for the conventions. */

export type NotificationLevel = 'all' | 'mentions' | 'none'

export interface NotificationChoices {
  readonly level: NotificationLevel
  readonly keywords: readonly string[]
  /** Whether replies in followed threads notify the user. */
  readonly threads: boolean
  readonly email: boolean
}

export interface NotificationSettings extends NotificationChoices {
  /** The levels of the channels that override `level`. */
  readonly channels: Readonly<Record<string, NotificationLevel>>
  /** Empty if the user has no address. */
  readonly emailAddress: string
  /** False if the operator has not configured email. */
  readonly emailAvailable: boolean
  /** The workspace's Web Push key, in base64url. */
  readonly vapidKey: string
  /** True if the workspace keeps message text out of notifications. */
  readonly hideText: boolean
}

export interface ChannelNotifications {
  readonly level: NotificationLevel | 'default'
  readonly incident: boolean
}

/** A registered recipient of push notifications. */
export interface PushDevice {
  readonly id: string
  readonly name: string
  readonly created: number
}

/** The result of sending a notification to one device or email address. */
export interface Delivery {
  readonly kind: string
  readonly name?: string
  readonly status: 'sent' | 'pending' | 'failed'
  readonly error?: string
}

export interface Explanation {
  readonly notified: boolean
  readonly trigger?: string
  readonly reason: string
  /** The reason as an English sentence, for reasons that this client does not know. */
  readonly detail: string
  readonly deliveries?: readonly Delivery[]
}

export interface Notifications {
  /** Undefined until the settings have loaded. */
  readonly settings: NotificationSettings | undefined
  /** Fetches the settings, unless they are younger than `maxAgeMs`. No event reports changes from other devices. */
  load(maxAgeMs?: number): Promise<NotificationSettings>
  update(change: Partial<NotificationChoices>): Promise<void>
  channel(channelId: string): Promise<ChannelNotifications>
  updateChannel(channelId: string, change: Partial<ChannelNotifications>): Promise<ChannelNotifications>
  /** Sets the workspace's policy. It requires an admin. */
  setHideText(hide: boolean): Promise<void>
  devices(): Promise<readonly PushDevice[]>
  /** Registers this browser's subscription, and returns the device's ID. */
  register(subscription: PushSubscriptionJSON): Promise<string>
  removeDevice(id: string): Promise<void>
  sendTest(): Promise<readonly Delivery[]>
  explain(channelId: string, messageId: string): Promise<Explanation>
}

export interface RetentionPeriod {
  /** Zero keeps messages forever. */
  readonly days: number
  /** True if a channel uses the workspace's period. */
  readonly inherited?: boolean
}

/** The data that a retention period would remove now. */
export interface RetentionImpact extends RetentionPeriod {
  readonly channels: number
  readonly messages: number
  readonly files: number
  readonly fileBytes: number
  /** True if the server stopped counting in a very large channel. */
  readonly atLeast: boolean
}

/** An empty `channelId` selects the workspace. Null `days` make a channel use the workspace's period. */
export interface Retention {
  /** Returns a period if it has been loaded. */
  get(channelId: string): RetentionPeriod | undefined
  load(channelId: string): Promise<RetentionPeriod>
  dryRun(channelId: string, days: number | null): Promise<RetentionImpact>
  set(channelId: string, days: number | null): Promise<void>
}

/** A period whose changes may be missing from the workspace. */
export interface DataLoss {
  readonly cause: 'forced_failover' | 'restore'
  /** Missing if the start is unknown. */
  readonly from?: number
  readonly until: number
}

/** The lock that follows a forced failover or a restore, until an admin has reviewed the members. */
export interface Recovery {
  /** Set for an admin while the workspace is locked. */
  readonly unreviewed?: DataLoss
  /** Updates `unreviewed`. It sends no request if the workspace cannot be locked or the user is not an admin. */
  load(): Promise<void>
  unlock(): Promise<void>
}
