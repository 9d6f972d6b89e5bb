import { parseRoute } from '../route'
import type { ImportedTarget } from './slack-links'
import type { Workspace } from './types'

/**
 * Returns the channel, thread or message of this workspace that a link leads to. The link must name one of the
 * cluster's edges or, because their addresses can change, a channel that the user knows.
 */
export function linkTarget(href: string, workspace: Workspace): ImportedTarget | undefined {
  if (!URL.canParse(href)) return undefined
  const url = new URL(href)
  const { slug, channelId, messageId, pane } = parseRoute(url)
  if (slug !== workspace.slug || !channelId) return undefined
  if (!workspace.isEdge(url.origin) && !workspace.channel(channelId)) return undefined
  if (pane?.kind === 'thread') return { channelId, id: pane.replyId ?? '', threadRoot: pane.rootId }
  return { channelId, id: messageId, threadRoot: '' }
}

export interface MessageLink {
  readonly href: string
  readonly channelId: string
  readonly id: string
}

/** Returns the message of this workspace that a link leads to. */
export function linkedMessage(href: string, workspace: Workspace): MessageLink | undefined {
  const target = linkTarget(href, workspace)
  const id = target?.id || target?.threadRoot
  return target && id ? { href, channelId: target.channelId, id } : undefined
}

/** Returns the first line of a text, with its line break, if it is the link to a quoted message. Otherwise ''. */
export function quoteLine(text: string, workspace: Workspace): string {
  const [line = ''] = /^http\S+\n/.exec(text) ?? []
  return linkedMessage(line.trim(), workspace) ? line : ''
}
