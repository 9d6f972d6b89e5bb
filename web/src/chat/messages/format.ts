import { spans } from '../model/spans'

/** Replaces the range `from`..`to` of the input with `text`, then selects `start`..`end` of the result. */
export interface Replacement {
  readonly from: number
  readonly to: number
  readonly text: string
  readonly start: number
  readonly end: number
}

export const lineStart = (value: string, at: number) => (at > 0 ? value.lastIndexOf('\n', at - 1) + 1 : 0)
export const lineEnd = (value: string, at: number) => (value + '\n').indexOf('\n', at)

/** Returns the ranges of a text's code blocks. */
export function codeBlocks(text: string): { from: number; to: number }[] {
  let at = 0
  return (text.includes('```') ? spans(text) : []).flatMap(({ kind, raw }) => {
    at += raw.length
    return kind === 'code' && raw.startsWith('```') ? { from: at - raw.length, to: at } : []
  })
}

/** Returns the code block that contains a selection. */
export const codeBlockAt = (value: string, from: number, to: number) =>
  codeBlocks(value).find((block) => block.from <= from && to <= block.to && from < block.to && block.from < to)

/** Adds a code fence around the selection, or removes the one that is around it. */
export function toggleFence(value: string, from: number, to: number): Replacement {
  const block = codeBlockAt(value, from, to)
  if (!block) {
    const [open, close] = ['```\n', '\n```']
    return { from, to, text: open + value.slice(from, to) + close, start: from + open.length, end: to + open.length }
  }
  const [, open = '', text = ''] = /^(```\n?)(.*?)\n?```$/s.exec(value.slice(block.from, block.to)) ?? []
  const moved = (at: number) => Math.min(Math.max(at - open.length, block.from), block.from + text.length)
  return { ...block, text, start: moved(from), end: moved(to) }
}

/** Returns the text that starts a mention after `before`. An `@` attached to a word is not a mention. */
export function startMention(before: string): string {
  return /[^\s([]$/.test(before) ? ' @' : '@'
}
