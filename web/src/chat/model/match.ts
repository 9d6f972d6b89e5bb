import { fold } from './spans'

const wordsOf = (text: string) => fold(text).match(/[^\s._-]+/gu) ?? []

/** The rank of a name that does not match. */
export const noMatch = 9

/**
 * Ranks a channel's name for a query, from 0 for the name itself to 4 for an abbreviation such as `desrev`. Spaces,
 * hyphens, periods and underscores match each other, and can be left out.
 */
export function rankName(name: string, query: string): number {
  const [words, want] = [wordsOf(name), wordsOf(query).join('')]
  if (!want) return fold(name).includes(query.trim()) ? 1 : noMatch
  const joined = words.join('')
  if (joined.startsWith(want)) return fold(name) === fold(query) ? 0 : joined === want ? 0.5 : 1
  if (words.some((_, i) => words.slice(i).join('').startsWith(want))) return 2
  if (joined.includes(want)) return 3
  return abbreviates(want, words) ? 4 : noMatch
}

/** Reports whether a text consists of the starts of some of the words, in their order. */
function abbreviates(text: string, words: readonly string[]): boolean {
  const reached = new Set([0])
  for (const word of words)
    for (const from of [...reached])
      for (let n = 0; n < word.length && text[from + n] === word[n];) reached.add(from + ++n)
  return reached.has(text.length)
}
