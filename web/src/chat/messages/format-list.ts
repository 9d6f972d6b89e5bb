import { listMarker } from '../model/lists'
import type { Replacement } from './format'

const lineStart = (value: string, at: number) => (at > 0 ? value.lastIndexOf('\n', at - 1) + 1 : 0)
const lineEnd = (value: string, at: number) => (value + '\n').indexOf('\n', at)

/** Splits a line into its quote prefix, its list marker and the rest. */
function parseLine(line: string) {
  const quote = line.startsWith('> ') ? '> ' : ''
  const [prefix = '', indent = '', marker = '', number] = listMarker.exec(line.slice(quote.length)) ?? []
  return { quote, indent, marker, number, content: line.slice(quote.length + prefix.length) }
}

/** Turns the selected lines into a list, or back into text if they already are that kind of list. */
export function toggleList(value: string, start: number, end: number, numbered: boolean): Replacement {
  const from = lineStart(value, start)
  const to = lineEnd(value, end > start && value[end - 1] === '\n' ? end - 1 : end)
  const lines = value.slice(from, to).split('\n').map(parseLine)
  const items = lines.length > 1 ? lines.filter((line) => line.content.trim()) : lines
  const remove = items.every((line) => line.marker && !!line.number === numbered)
  let n = 0
  const text = lines
    .map(({ quote, indent, content }) => {
      const isItem = !remove && (lines.length === 1 || content.trim())
      return quote + (isItem ? `${indent}${numbered ? `${++n}.` : '-'} ` : '') + content
    })
    .join('\n')
  if (start < end) return { from, to, text, start: from, end: from + text.length }
  const caret = Math.max(from, from + text.length - (to - end))
  return { from, to, text, start: caret, end: caret }
}

/** Returns the effect of a line break in a list item: it starts the next item, or ends the list if the item is empty. */
export function continueList(value: string, from: number, to: number): Replacement | undefined {
  const [start, end] = [lineStart(value, from), lineEnd(value, to)]
  const { quote, indent, marker, number, content } = parseLine(value.slice(start, from))
  if (!marker) return undefined
  const next = number ? +number + 1 + marker.slice(-1) : marker
  const isEmpty = !(content + value.slice(to, end)).trim()
  const text = isEmpty ? quote : `\n${quote}${indent}${next} `
  if (isEmpty) [from, to] = [start, end]
  return { from, to, text, start: from + text.length, end: from + text.length }
}
