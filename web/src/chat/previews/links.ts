import { linkTarget } from '../model/message-links'
import type { Message, Workspace } from '../model/types'

const linkedMessagesMax = 3

export interface LinkedMessage {
  readonly channelId: string
  readonly id: string
}

/** Returns the first messages that a message links to, and whether it also has web links. */
export function linksOf(message: Message, workspace: Workspace): { messages: LinkedMessage[]; web: boolean } {
  const messages = new Map<string, LinkedMessage>()
  let web = false
  for (const href of hrefsIn(message.body)) {
    const target = linkTarget(href, workspace)
    const id = target?.id || target?.threadRoot
    if (target && id && id !== message.id) messages.set(id, { channelId: target.channelId, id })
    web ||= !target && /^http/i.test(href)
  }
  return { messages: [...messages.values()].slice(0, linkedMessagesMax), web }
}

/** Returns the targets of all links in a part of a message's body, in order. */
function hrefsIn(node: unknown): string[] {
  if (typeof node !== 'object' || node === null) return []
  return 'href' in node ? [String(node.href)] : Object.values(node).flatMap(hrefsIn)
}
