import { channelLabel } from '../channels'
import { fold } from '../model/spans'
import type { Channel, ChannelInfo, User, Workspace } from '../model/types'
import { s } from './strings'

const recipientsMax = 6

/** A conversation to forward to. Without `channel`, it is a direct conversation that has to be opened first. */
export interface Recipient {
  readonly key: string
  readonly label: string
  readonly channel?: Channel
  readonly users: readonly User[]
}

/** Returns the conversations that match the query and that the user can post in, then those with `people`. */
export function recipients(workspace: Workspace, query: string, people: readonly User[]): Recipient[] {
  const wanted = fold(query)
  const isExact = (c: Channel) => Number(fold(c.name) === wanted)
  const open = [...workspace.channels, ...workspace.directs]
    .filter((c) => c.canPost && [c.name, ...c.users.map((u) => u.name)].some((name) => fold(name).includes(wanted)))
    .sort((a, b) => isExact(b) - isExact(a) || b.lastActivity - a.lastActivity)
    .slice(0, recipientsMax)
    .map((channel) => ({ key: channel.id, label: channelLabel(channel), channel, users: channel.users }))
  const others = people
    .filter((user) => !user.inactive && !open.some(({ users }) => users.length === 1 && users[0]?.id === user.id))
    .map((user) => ({ key: user.id, label: user.label, users: [user] }))
  return [...open, ...others]
}

/** Returns a warning if some recipients may be unable to read a message from `source`, and otherwise ''. */
export function accessWarning(source: ChannelInfo, to: Recipient): string {
  if (to.channel?.id === source.id) return ''
  if (source.direct) return s.directSource
  if (source.private) return s.privateSource(channelLabel(source))
  return to.users.some((user) => user.guest) ? s.guestRecipients(channelLabel(source)) : ''
}
