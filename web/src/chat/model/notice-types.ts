/** Reports that another user added the user to a channel, removed them, or archived the channel. */
export interface ChannelNotice {
  readonly id: string
  readonly kind: 'added' | 'removed' | 'archived'
  readonly channel_id: string
  readonly channel_name: string
  /** A user ID. */
  readonly by: string
}

export interface ChannelNotices {
  /** The newest 200 notices that the user has not dismissed, newest first. */
  readonly items: readonly ChannelNotice[]
  /** Returns the notice that the user was added to a channel, until they have opened it. */
  added(channelId: string): ChannelNotice | undefined
  /** Schedules a reload. If it fails, the next connection retries it. */
  invalidate(): void
  dismiss(notices: readonly ChannelNotice[]): Promise<void>
}
