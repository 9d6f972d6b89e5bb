import { fold, unspaced } from './spans'

const wordCharacter = /[\p{L}\p{N}\p{M}]/u

/** Reports whether text contains a keyword as a whole word, ignoring case. Scripts without spaces match anywhere. */
export function hasKeyword(text: string, keywords: readonly string[]): boolean {
  if (keywords.length === 0) return false
  const folded = fold(text)
  return keywords.map(fold).some((keyword) => {
    const characters = [...keyword]
    for (let at = folded.indexOf(keyword); keyword && at >= 0; at = folded.indexOf(keyword, at + 1)) {
      const end = at + keyword.length
      const before = [...folded.slice(Math.max(0, at - 2), at)].at(-1)
      const after = [...folded.slice(end, end + 2)][0]
      if (!sameWord(before, characters[0]) && !sameWord(characters.at(-1), after)) return true
    }
    return false
  })
}

function sameWord(a = '', b = ''): boolean {
  return [a, b].every((c) => wordCharacter.test(c) && !unspaced(c))
}
