import { strings } from '../../ui/language.svelte'
import english from './en.json'
import { lookUp, type Table } from '../../ui/format-table'

interface ServerStrings {
  /** The English table only rewords advice for the API or the CLI, and lists the texts that start with a name. */
  readonly table: Table
  /** Describes a text that the table lacks. */
  other(text: string, kind?: string): string
}

const en: ServerStrings = {
  table: english,
  // A first word with a digit or punctuation is an address, a file name or a path.
  other: (text) => text.replace(/^[a-z](?=[a-z'’]*(?:[,;]? |$))/, (letter) => letter.toUpperCase()),
}

const s = strings(en, async () => (await import('./de')).de)

/** Returns a message of the server in the user's language. `kind` is that of an error. */
export function serverMessage(text: string, kind?: string): string {
  return lookUp(s.table, text) ?? afterSubject(text) ?? s.other(text, kind)
}

/** Is like `serverMessage` for a part of a sentence. */
export function serverPhrase(text: string): string {
  return lookUp(s.table, text) ?? text
}

/** Translates a message that follows its subject, such as a file or a directory entry, and a colon. */
function afterSubject(text: string): string | undefined {
  const [, subject = '', message = ''] = /^(.+?: )(.+)$/s.exec(text) ?? []
  const translated = message && lookUp(s.table, message)
  return translated ? subject + translated : undefined
}
