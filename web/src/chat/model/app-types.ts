/** An entry that an app adds to the composer's menu or to the menu of messages. */
export interface AppShortcut {
  readonly type: 'global' | 'message'
  readonly callback_id: string
  readonly name: string
  readonly description?: string
}

/** A Slack app. Its ID is that of its bot user. */
export interface AppSummary {
  readonly id: string
  readonly name: string
  readonly description?: string
  /** True if the controls in the app's messages work. */
  readonly interactive?: boolean
  readonly home_tab?: boolean
  readonly shortcuts?: readonly AppShortcut[]
}

/** The workspace's Slack apps. The rest of their state is in `chat/apps`, which loads only if there are any. */
export interface Apps {
  /** Undefined until it has loaded. */
  readonly list: readonly AppSummary[] | undefined
  /** Incremented when the user's modals may have changed. */
  readonly modalChanges: number
  /** Incremented when a Home tab may have changed. */
  readonly homeChanges: number
  /** Returns the app of a bot user. The first call for a bot that is not in the list reloads the list. */
  of(user: { readonly id: string; readonly bot: boolean } | undefined): AppSummary | undefined
  load(): void
  /** Reloads the list if it is a few minutes old. */
  refresh(): void
}
