import { lineText } from '../model/body'
import { linkedMessage, linkTarget, type MessageLink } from '../model/message-links'
import type { Block, Inline, Message, Workspace } from '../model/types'

const linkedMessagesMax = 3

/** Returns the first messages that a message links to, and whether it also has web links. */
export function linksOf(message: Message, workspace: Workspace): { messages: MessageLink[]; web: boolean } {
  const messages = new Map<string, MessageLink>()
  let web = false
  for (const href of hrefsIn(message.body)) {
    const link = linkedMessage(href, workspace)
    if (link && link.id !== message.id) messages.set(link.id, link)
    web ||= !linkTarget(href, workspace) && /^http/i.test(href)
  }
  return { messages: [...messages.values()].slice(0, linkedMessagesMax), web }
}

/**
 * Returns a message's body without the URLs that cards replace. A quotation has its URL on the first line, and `quoted`
 * is the ID of that message. A forward has it on the last line, and a reminder after a colon.
 */
export function splitCards(message: Message, workspace: Workspace): { body: readonly Block[]; quoted?: string } {
  const cards = linksOf(message, workspace).messages.filter(({ id }) => !message.removedPreviews.includes(id))
  if (message.rich || cards.length === 0) return { body: message.body }
  const body = [...message.body]

  /** Removes a URL from the start (0) or the end (-1) of the body, and returns the ID of its message. */
  function cut(end: 0 | -1, separator: RegExp): string | undefined {
    const block = body.at(end)
    const content: Inline[] = block?.type === 'paragraph' ? [...block.content] : []
    const [link] = content.splice(end, 1)
    if (link?.type !== 'link' || lineText(link.content) !== link.href) return undefined
    const card = cards.find(({ href }) => href === link.href)
    const next = content.at(end)
    if (!card) return undefined
    if (next) {
      if (next.type !== 'text' || !separator.test(next.text)) return undefined
      content.splice(end, 1, { ...next, text: next.text.replace(separator, '') })
      body.splice(end, 1, { type: 'paragraph', content })
    } else body.splice(end, 1)
    return card.id
  }

  const quoted = cut(0, /^\n/)
  cut(-1, /(?:\n|(?<=:) )$/)
  return { body, quoted }
}

/** Returns the targets of all links in a part of a message's body, in order. */
function hrefsIn(node: unknown): string[] {
  if (typeof node !== 'object' || node === null) return []
  return 'href' in node ? [String(node.href)] : Object.values(node).flatMap(hrefsIn)
}
