import { toPlainText } from './model/body'
import type { Message, Workspace } from './model/types'

/** Returns a message as one line of plain text, with user and channel names resolved. */
export function plain(message: Message, workspace: Workspace | undefined): string {
  return toPlainText(message.body, (id) => {
    const user = workspace?.user(id)
    return user?.known ? user.label : ''
  })
}
