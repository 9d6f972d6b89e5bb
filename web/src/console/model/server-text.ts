import { lookUp } from '../../ui/format-table'
import type { Strings } from '../strings/en'

/** A part of a text from the control plane. */
export interface Part {
  text: string
  /** Set if the part has no translation. */
  lang?: 'en'
}

// The control plane joins clauses in many combinations, so the table has one format for each clause. A separator in
// parentheses belongs to its clause. test/translations splits the Go source at the same separators.
const separator = /(; |\n *|\. (?=[A-Z])|\.$)(?![^(]*\))/

/** Translates a text from the control plane clause by clause. Adjacent clauses in one language form one part. */
export function translateParts(text: string, t: Strings): Part[] {
  const pieces = text.split(separator)
  const parts: Part[] = []
  for (let i = 0; i < pieces.length; i += 2) {
    const [clause = '', end = ''] = pieces.slice(i, i + 2)
    if (!clause && !end) continue
    const translation = lookUp(t.server, clause) ?? clause
    const lang = translation === clause ? 'en' : undefined
    const shown = (pieces[i - 1] === '; ' ? translation : capitalize(translation, clause)) + end
    const last = parts.at(-1)
    if (last && last.lang === lang) last.text += shown
    else parts.push({ text: shown, lang })
  }
  return parts
}

/** Is like `translateParts` for a text that becomes part of a string. */
export function serverText(text: string, t: Strings): string {
  return translateParts(text, t)
    .map((part) => part.text)
    .join('')
}

/** Encloses a command at the end of a text in backticks, as in "…; see: parley scrub status". */
export const markCommand = (text: string) => text.replace(/: (parley [^`;\n]+)$/, ': `$1`')

/** Capitalizes a translation, unless it starts with a name, which is a word that the original has too. */
function capitalize(translation: string, original: string): string {
  const words = (text: string) => text.split(/[ ,:]/)
  if (words(original).includes(words(translation)[0] ?? '')) return translation
  return translation.charAt(0).toUpperCase() + translation.slice(1)
}
