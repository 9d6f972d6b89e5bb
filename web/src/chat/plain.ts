import { toPlainText } from './model/body'
import { standardEmoji } from './model/emoji.svelte'
import { isGroupId } from './model/groups.svelte'
import { linkedMessage } from './model/message-links'
import { spans } from './model/spans'
import type { Message, Workspace } from './model/types'
import { t } from './t'

function nameOf(id: string, workspace: Workspace | undefined): string {
  if (isGroupId(id)) return workspace?.groups?.get(id)?.handle ?? ''
  const user = workspace?.user(id)
  return user?.known ? user.label : ''
}

/** Returns a message as one line of plain text, with names resolved. Without text, it lists the files. */
export function plain(message: Message, workspace: Workspace | undefined): string {
  if (!message.text) return message.files.map((file) => file.name).join(', ')
  const text = toPlainText(message.body, (id) => nameOf(id, workspace), {
    channel: (id) => workspace?.channel(id)?.name ?? '',
    emoji: (name) => standardEmoji.symbol(name),
  })
  return text.replace(/https?:[\w/:.?&=%-]+/g, (href) =>
    workspace && linkedMessage(href, workspace) ? `[${t.linkedMessage}]` : href,
  )
}

/** Returns a message's text for the clipboard. It keeps lines and formatting, but has names in place of IDs. */
export function readable(text: string, workspace: Workspace | undefined): string {
  const parts = spans(text).map((s) => {
    if (s.kind === 'person') return `@${nameOf(s.id, workspace) || s.label || s.id}`
    if (s.kind === 'everyone') return `@${s.id}`
    if (s.kind === 'channel') return `#${workspace?.channel(s.id)?.name || s.label || t.privateChannel}`
    if (s.kind === 'link' && s.raw.startsWith('<')) return s.label && s.label !== s.id ? `[${s.label}](${s.id})` : s.id
    if (s.kind !== 'plain') return s.raw
    return s.raw.replace(
      /(?<![\p{L}\p{N}]):([\w+-]+(?:::skin-tone-[\d-]+)?):/gu,
      (code, name: string) => standardEmoji.symbol(name) || code,
    )
  })
  return parts.join('')
}
