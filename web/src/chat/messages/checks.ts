/** The checks that apply wherever a user posts: the composer, commands, forwards, edits and scheduled messages. */
import { channelLabel } from '../channels'
import { may } from '../model/permissions'
import { isEveryone, spans } from '../model/spans'
import type { Timeline, Workspace } from '../model/types'
import type { Confirmation, Navigation } from '../navigation.svelte'
import { permissionText } from '../permission-strings'
import { t } from '../t'
import { parseCommand, type TypedCommand } from './command'
import { toMessageText } from './edit.svelte'
import { everyoneMention } from './mentions'

/** A text that the user is about to post. */
export interface Outgoing {
  readonly workspace: Workspace
  readonly channelId: string
  readonly text: string
  /** The text before an edit. The checks apply only to what the edit adds. */
  readonly previous?: string
}

/** The member count above which a mention of everyone needs confirmation. */
const manyRecipients = 5

/** Returns the message in the arguments of a command. Its text is empty if the command posts none in a channel. */
export function postedBy({ name, text }: TypedCommand, workspace: Workspace, channelId: string): Outgoing {
  if (/^(me|shrug)$/.test(name)) return { workspace, channelId, text }
  const target = /^(msg|dm|remind)$/.test(name) && /^<#(\w+)/.exec(toMessageText(text, workspace))?.[1]
  return { workspace, channelId: target || channelId, text: target ? text : '' }
}

/** Reports whether the user has typed a command. Only the composer runs commands, and other inputs refuse them. */
export function addsCommand({ text, previous = '' }: Outgoing): boolean {
  const name = parseCommand(text)?.name
  return !!name && name !== parseCommand(previous)?.name
}

/** Returns why the workspace's permissions forbid a text, or ''. */
export function refusalOf({ workspace, channelId, text, previous = '' }: Outgoing): string {
  if (may(workspace, 'notify_everyone') || workspace.channel(channelId)?.direct || everyoneMention(previous)) return ''
  // A name such as @here.now can be a user's, so the server decides about it.
  const span = spans(text).find(
    ({ kind, raw }) => kind === 'everyone' || (kind === 'name' && isEveryone(raw.replace(/^@|\.$/g, ''))),
  )
  if (!span) return ''
  void workspace.permissions?.load() // an admin may have lifted the restriction
  return permissionText.noMention(everyoneMention(span.raw))
}

/** Returns the confirmation that a text needs if it notifies many members. */
export function confirmationFor(outgoing: Outgoing): Omit<Confirmation, 'run'> | undefined {
  const channel = outgoing.workspace.channel(outgoing.channelId)
  const mention = everyoneMention(outgoing.text)
  if (!mention || mention === everyoneMention(outgoing.previous ?? '')) return undefined
  if (!channel || channel.direct || channel.memberCount <= manyRecipients) return undefined
  const text = t.confirmEveryone(mention, channel.memberCount - 1, channelLabel(channel))
  return { title: t.notifyEveryone, text, action: t.send }
}

/** Calls `send`, after a confirmation if the text needs one. */
export function confirmMention(nav: Navigation, outgoing: Outgoing, send: () => unknown): void {
  const confirmation = confirmationFor(outgoing)
  if (confirmation) nav.confirm({ ...confirmation, run: async () => void send() })
  else send()
}

/** Names the mentioned users who are not in the channel, above the composer of `timeline` or else in a toast. */
export function checkMembers(outgoing: Outgoing, timeline?: Timeline): void {
  if (outgoing.text.includes('@'))
    import('./non-members').then(({ warnOfNonMembers }) => warnOfNonMembers(outgoing, timeline)).catch(() => undefined)
}
