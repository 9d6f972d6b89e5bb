import { listMarker } from '../model/lists'
import { lineEnd, lineStart, type Replacement } from './format'

/** Splits a line into its quote prefix, its list marker and the rest. */
export function parseLine(line: string) {
  const quote = line.startsWith('> ') ? '> ' : ''
  const [prefix = '', indent = '', marker = '', number] = listMarker.exec(line.slice(quote.length)) ?? []
  return { quote, indent, marker, number, content: line.slice(quote.length + prefix.length) }
}

/** Rewrites the selected lines. A caret keeps its distance from the end of its line. */
function rewriteLines(value: string, start: number, end: number, rewrite: (lines: string[]) => string[]): Replacement {
  const from = lineStart(value, start)
  const to = lineEnd(value, end > start && value[end - 1] === '\n' ? end - 1 : end)
  const text = rewrite(value.slice(from, to).split('\n')).join('\n')
  if (start < end) return { from, to, text, start: from, end: from + text.length }
  const caret = Math.max(from, from + text.length - (to - end))
  return { from, to, text, start: caret, end: caret }
}

/** Turns the selected lines into a list, or back into text if they already are that kind of list. */
export function toggleList(value: string, start: number, end: number, numbered: boolean): Replacement {
  return rewriteLines(value, start, end, (texts) => {
    const lines = texts.map(parseLine)
    const items = lines.length > 1 ? lines.filter((line) => line.content.trim()) : lines
    const remove = items.every((line) => line.marker && !!line.number === numbered)
    let n = 0
    return lines.map(({ quote, indent, content }) => {
      const isItem = !remove && (lines.length === 1 || content.trim())
      return quote + (isItem ? `${indent}${numbered ? `${++n}.` : '-'} ` : '') + content
    })
  })
}

/** Turns the selected lines into a quote, or back into text if they all are one. */
export function toggleQuote(value: string, start: number, end: number): Replacement {
  return rewriteLines(value, start, end, (lines) => {
    const prefix = lines.every((line) => parseLine(line).quote) ? '' : '> '
    return lines.map((line) => prefix + line.slice(parseLine(line).quote.length))
  })
}

/** Returns the effect of a line break in a list or a quote: it continues them, or ends them if the line is empty. */
export function continueList(value: string, from: number, to: number): Replacement | undefined {
  const [start, end] = [lineStart(value, from), lineEnd(value, to)]
  const { quote, indent, marker, number, content } = parseLine(value.slice(start, from))
  if (!marker && !quote) return undefined
  const next = marker && `${indent}${number ? +number + 1 + marker.slice(-1) : marker} `
  const isEmpty = !(content + value.slice(to, end)).trim()
  const text = isEmpty ? marker && quote : `\n${quote}${next}`
  if (isEmpty) [from, to] = [start, end]
  return { from, to, text, start: from + text.length, end: from + text.length }
}
