import type { Message } from '../model/types'

/** The server starts a reminder with this word in the language that its user had at the time. */
export const reminderPrefix = /^(Reminder|Erinnerung): /

/** Reports whether a message is a personal reminder. The bot's name has a numeric suffix if it was taken. */
export function isReminder({ author, text }: Message): boolean {
  return author.bot && /^parleybot(-\d+)?$/.test(author.name) && reminderPrefix.test(text)
}
