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
}
