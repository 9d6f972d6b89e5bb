import { toast, toastOnError } from '../../ui/toasts.svelte'
import { channelLabel } from '../channels'
import type { Timeline, User, Workspace } from '../model/types'
import { t } from '../t'
import { s } from './strings'

const namesMax = 10

/** Returns the names of the first users, followed by the number of others. */
export function namesOf(users: readonly User[]): string[] {
  const names = users.map((user) => user.label)
  return names.length > namesMax ? [...names.slice(0, namesMax - 1), s.others(names.length - namesMax + 1)] : names
}

/** Returns those of the users whom the signed-in user may add to a channel. */
export function addable({ me }: Workspace, users: readonly User[]): User[] {
  return users.filter((user) => !me.guest && (me.admin || !user.guest))
}

export async function addToChannel(workspace: Workspace, channelId: string, users: readonly User[]): Promise<void> {
  const ids = users.map((user) => user.id)
  await workspace.invite(channelId, ids)
  toast(t.invited(namesOf(users)))
}

export async function warnOfNonMembers(
  outgoing: { workspace: Workspace; channelId: string; text: string; previous?: string },
  timeline?: Timeline,
): Promise<void> {
  const { workspace, channelId, text, previous = '' } = outgoing
  const { lookup } = workspace
  const channel = workspace.channel(channelId)
  if (!lookup || !channel || channel.direct) return
  const [now, before] = await Promise.all([lookup.nonMembers(channelId, text), lookup.nonMembers(channelId, previous)])
  const users = now.filter((user) => !before.includes(user))
  if (timeline) timeline.nonMembers = users
  if (timeline || users.length === 0) return
  const allowed = addable(workspace, users)
  const add = { label: t.addToChannel, run: () => toastOnError(addToChannel(workspace, channelId, allowed)) }
  const warning = s.notIn(t.names(namesOf(users), 0), users.length, channelLabel(channel))
  toast(warning, { bad: true, action: allowed.length > 0 ? add : undefined })
}
