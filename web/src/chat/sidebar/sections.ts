import type { Channel, Section, Workspace } from '../model/types'
import { t } from '../t'

/** A section with the conversations that it lists. */
export interface ListedSection extends Section {
  readonly title: string
  readonly channels: readonly Channel[]
}

/** The badges of a section's direct conversations or channels, above or below the sidebar's viewport. */
export interface Offscreen {
  countOffscreen(direct: boolean, above: boolean): number
  /** Scrolls to the nearest of these rows, and focuses it. */
  revealOffscreen(direct: boolean, above: boolean): Promise<void>
}

/** Returns the sections that the sidebar shows. It omits Starred while that is empty. */
export function listSections(workspace: Workspace): ListedSection[] {
  const { all } = workspace.sections
  const placed = new Map(all.flatMap((s) => s.channel_ids.map((id) => [id, s.id])))
  const members = new Map<string, Channel[]>(all.map((s) => [s.id, []]))
  for (const c of workspace.channels) members.get(placed.get(c.id) ?? 'channels')?.push(c)
  for (const c of workspace.directs) members.get(placed.get(c.id) ?? 'directs')?.push(c)
  // The time is unknown until this browser has received a message of the conversation.
  for (const id of workspace.account.preferences.sortByActivity ?? [])
    members.get(id)?.sort((a, b) => b.lastActivity - a.lastActivity || b.unread - a.unread)
  const titles: Record<string, string> = { starred: t.starred, channels: t.channels, directs: t.directMessages }
  return all
    .map((s) => ({ ...s, title: s.name ?? titles[s.id] ?? '', channels: members.get(s.id) ?? [] }))
    .filter((s) => s.id !== 'starred' || s.channels.length > 0)
}

/** Returns the conversations in the sidebar's order. */
export function listConversations(workspace: Workspace): Channel[] {
  return listSections(workspace).flatMap((s) => s.channels)
}

/** Returns the section that the user has moved a conversation to, if any. */
export function sectionOf(workspace: Workspace, channelId: string): Section | undefined {
  return workspace.sections.all.find((s) => s.channel_ids.includes(channelId))
}
