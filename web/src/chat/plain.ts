import { plainOf } from './model/body'
import type { Message, Workspace } from './model/types'

/** Returns a message as one line of plain text, with user and channel names resolved. */
export function plain(message: Message, workspace: Workspace | undefined): string {
  return plainOf(message.body, (id) => {
    const person = workspace?.person(id)
    return person?.known ? person.label : ''
  })
}
