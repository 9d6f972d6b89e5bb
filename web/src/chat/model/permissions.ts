/** Who may perform an action. Every level includes admins, and only `everyone` includes guests. */
export type Level = 'everyone' | 'members' | 'creator' | 'admins'

const defaultLevels = {
  create_public_channels: 'members',
  create_private_channels: 'members',
  archive_channels: 'members',
  change_topics: 'members',
  notify_everyone: 'everyone',
  invite: 'admins',
  manage_emoji: 'members',
  manage_groups: 'admins',
} as const

export type Action = keyof typeof defaultLevels

/** A workspace's permissions. An edit window of -1 has no limit. */
export type Rules = Record<Action, Level> & { edit_window_s: number }

export const defaultRules: Rules = { ...defaultLevels, edit_window_s: -1 }

/** The client's copy of the permissions. It only selects the controls to show, because the server enforces them. */
export interface Permissions {
  rules: Rules
  /** Reloads the rules, unless they were requested within `maxAgeMs`. It never rejects. */
  load(maxAgeMs?: number): Promise<void>
}

interface Subject {
  readonly me: { readonly admin: boolean; readonly guest: boolean }
  readonly permissions?: Permissions
}

/** Reports whether the user may perform an action. */
export function may({ me, permissions }: Subject, action: Action, isCreator = false): boolean {
  const level = (permissions?.rules ?? defaultRules)[action]
  return me.admin || level === 'everyone' || (!me.guest && (level === 'members' || (level === 'creator' && isCreator)))
}

export function mayCreateChannels(workspace: Subject): boolean {
  return may(workspace, 'create_public_channels') || may(workspace, 'create_private_channels')
}

/** Reports whether a message that was posted at `time` is within the edit window. */
export function inEditWindow(workspace: Subject | undefined, time: number): boolean {
  const seconds = workspace?.permissions?.rules.edit_window_s ?? -1
  return seconds < 0 || Math.max(Date.now() - time, 0) < seconds * 1_000
}

/** Reports whether the user may open one of the admin pages. */
export function mayOpenPage(workspace: Subject, page: string): boolean {
  if (page === 'groups') return may(workspace, 'manage_groups')
  return page === 'invitations' ? may(workspace, 'invite') : workspace.me.admin
}
