import type { Mark } from '../../model/types'

/** A run of code with one color. syntax.css has a color for each kind. */
export interface Token {
  readonly text: string
  readonly kind?: 'keyword' | 'string' | 'literal' | 'name' | 'comment' | 'added' | 'removed'
  /** True for a search match. */
  readonly hit?: boolean
}

/** Splits tokens at the boundaries of search matches, which must be in ascending order. */
export function splitAtMarks(tokens: readonly Token[], marks: readonly Mark[]): Token[] {
  const edges = marks.flatMap((mark) => [mark.start, mark.end])
  const out: Token[] = []
  let at = 0
  let passed = 0
  for (const { text, kind } of tokens) {
    for (let rest = text; rest;) {
      while ((edges[passed] ?? Infinity) <= at) passed++
      const part = rest.slice(0, (edges[passed] ?? Infinity) - at)
      out.push({ text: part, kind, hit: passed % 2 === 1 })
      rest = rest.slice(part.length)
      at += part.length
    }
  }
  return out
}
