import type { TypedCommand } from '../messages/command'
import type { Workspace } from '../model/types'
import type { Navigation } from '../navigation.svelte'
import { t } from '../t'
import { findCommand } from './describe'

/** Runs the commands that open a pane or a dialog. Returns false if the command is for the server. */
export async function runLocally(
  { nav, workspace, channelId }: { nav: Navigation; workspace: Workspace; channelId: string },
  { name, text }: TypedCommand,
): Promise<boolean> {
  if (name !== 'search' && name !== 'archive') return false
  const known = await findCommand(workspace, name)
  if (known && !known.builtin) return false
  if (name === 'search') {
    nav.search(text)
    return true
  }
  const channel = workspace.channel(channelId)
  if (text || !channel?.editable.includes('archived')) return false
  const run = () => workspace.updateChannel(channelId, { archived: true })
  nav.confirm({ title: t.archiveChannel, text: t.confirmArchive(channel.name), action: t.archive, run })
  return true
}
