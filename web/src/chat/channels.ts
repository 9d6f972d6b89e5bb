import type { Channel, ChannelInfo, Problem, SearchHit, Workspace } from './model/types'
import type { Navigation } from './navigation.svelte'
import { t } from './t'

/** Returns `#name` for a channel, and the participants' names for a direct conversation. */
export function channelLabel(channel: ChannelInfo | undefined): string {
  if (!channel?.name) return ''
  return channel.direct ? channel.name : `#${channel.name}`
}

/** Converts typed text to a name in lowercase and without spaces. */
export function normalizeName(text: string): string {
  return text.trim().toLowerCase().replace(/^#+/, '').replace(/\s+/g, '-')
}

/** Converts typed text to a valid channel name. Punctuation that the server refuses separates words, as a space does. */
export function toChannelName(text: string): string {
  return normalizeName(text.replaceAll("'", '').replace(/[^\w.+#\-\P{ASCII}]/gu, ' '))
}

/** Reports whether the sidebar highlights the channel. */
export function isUnread(channel: Channel): boolean {
  return channel.mentions > 0 || (channel.unread > 0 && !channel.muted)
}

/** Reports whether a search result may still be shown. It can be deleted or become inaccessible after the search. */
export function isVisible({ message }: SearchHit, workspace: Workspace): boolean {
  return !message.deleted && !workspace.channel(message.channelId)?.noAccess
}

/** Leaves a channel after confirmation. The last member of a private channel must confirm a second time. */
export function leaveChannel(nav: Navigation, workspace: Workspace, channel: Channel, last = false): void {
  const { id, name } = channel
  async function run() {
    const open = nav.channelId === id
    try {
      await workspace.leave(id, last)
      if (open) nav.back()
    } catch (err) {
      if (last || (err as Problem).kind !== 'conflict') throw err
      leaveChannel(nav, workspace, channel, true)
    }
  }
  nav.confirm({ title: t.leaveChannel, text: last ? t.leaveLast(name) : t.confirmLeave(name), action: t.leave, run })
}

/** Marks the whole workspace as read after confirmation, because it cannot be undone. */
export function markAllRead(nav: Navigation): void {
  const { workspace } = nav
  if (!workspace) return
  nav.confirm({
    title: t.markAllRead,
    text: t.confirmMarkAllRead,
    action: t.markAllRead,
    run: () => workspace.markAllRead(),
  })
}
