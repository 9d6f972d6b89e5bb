import { lineText } from './body'
import type { RichNode } from './rich-types'
import type { Block, Inline } from './types'

type Line = readonly Inline[]

/** A larger table stays text, because rendering it would block the page. */
const cellsMax = 2_000

/** Finds the Markdown tables in the paragraphs of a message. Their cells keep the formatting of message text. */
export function withTables(body: readonly Block[]): RichNode[] {
  return body.flatMap((b): RichNode[] => (b.type === 'paragraph' ? parse(b.content) : [{ type: 'text', body: [b] }]))
}

function parse(content: Line): RichNode[] {
  const lines = split(content, /\n/)
  const rows = lines.map(cellsOf)
  const out: RichNode[] = []
  let copied = 0
  const addText = (end: number) => {
    const text = trim(lines.slice(copied, end).flatMap((line): Inline[] => [...line, { type: 'text', text: '\n' }]))
    if (lineText(text)) out.push({ type: 'text', body: paragraph(text) })
  }
  for (let i = 0; i < rows.length; i++) {
    const rule = rows[i + 1]?.map((cell) => lineText(cell)) ?? []
    if (!rule.length || rule.length !== rows[i]?.length || !rule.every((cell) => /^:?-+:?$/.test(cell))) continue
    let end = i + 2
    while (rows[end]?.length) end++
    const table = rows.slice(i, end).toSpliced(1, 1)
    if (table.flat().length <= cellsMax) {
      addText(i)
      out.push({ type: 'table', rows: table.map((row) => row.map(paragraph)), align: rule.map(alignment) })
      copied = end
    }
    i = end
  }
  addText(lines.length)
  return out
}

const paragraph = (content: Line): Block[] => (lineText(content) ? [{ type: 'paragraph', content }] : [])

function alignment(rule: string) {
  if (!rule.endsWith(':')) return 'start'
  return rule.startsWith(':') ? 'center' : 'end'
}

/** Returns the cells of a line, or none if it has no separator. The outer separators are optional. */
function cellsOf(line: Line): Line[] {
  const cells = split(line, /(?<!\\)\|/).map(trim)
  if (cells.length < 2) return []
  return cells
    .filter((cell, i) => (i > 0 && i < cells.length - 1) || lineText(cell))
    .map((cell) => cell.map((p) => (p.type === 'text' ? { ...p, text: p.text.replaceAll('\\|', '|') } : p)))
}

/** Splits content at the separators in its plain text. */
function split(content: Line, separator: RegExp): Line[] {
  const pieces: Inline[][] = [[]]
  for (const part of content) {
    const [first = part, ...rest] =
      part.type === 'text' ? part.text.split(separator).map((text): Inline => ({ ...part, text })) : [part]
    pieces.at(-1)?.push(first)
    for (const next of rest) pieces.push([next])
  }
  return pieces
}

function trim(content: Line): Line {
  return content.map((part, i) => {
    if (part.type !== 'text') return part
    const text = i === 0 ? part.text.trimStart() : part.text
    return { ...part, text: i === content.length - 1 ? text.trimEnd() : text }
  })
}
