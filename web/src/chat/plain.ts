import { toPlainText } from './model/body'
import { isGroupId } from './model/groups.svelte'
import { linkedMessage } from './model/message-links'
import type { Message, Workspace } from './model/types'
import { t } from './t'

/** Returns a message as one line of plain text, with names resolved. Without text, it lists the files. */
export function plain(message: Message, workspace: Workspace | undefined): string {
  if (!message.text) return message.files.map((file) => file.name).join(', ')
  const text = toPlainText(message.body, (id) => {
    if (isGroupId(id)) return workspace?.groups?.get(id)?.handle ?? ''
    const user = workspace?.user(id)
    return user?.known ? user.label : ''
  })
  return text.replace(/https?:[\w/:.?&=%-]+/g, (href) =>
    workspace && linkedMessage(href, workspace) ? `[${t.linkedMessage}]` : href,
  )
}
