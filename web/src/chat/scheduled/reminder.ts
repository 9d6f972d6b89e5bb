import type { Message } from '../model/types'

export const reminderPrefix = 'Reminder: '

/** Reports whether a message is a personal reminder. The bot's name has a numeric suffix if it was taken. */
export function isReminder({ author, text }: Message): boolean {
  return author.bot && /^parleybot(-\d+)?$/.test(author.name) && text.startsWith(reminderPrefix)
}
