/** Parses the common subset of Markdown that Slack's `markdown` block uses. Other syntax stays visible as text. */
import { escape, isReference, mrkdwn } from './mrkdwn'
import type { RichNode } from './rich-types'
import { spans } from './spans'
import type { Block } from './types'

const listItem = /^( *)(?:[-*+]|(\d{1,9})[.)]) +(.*)$/
const tableRule = /^(?=.*\|)(?=.*-)[ |:-]+$/

export function markdown(source: string): RichNode[] {
  const out: RichNode[] = []
  const lines = source.split(/\r?\n/)
  /** Removes and returns the leading lines that satisfy `test`. */
  const take = (test: (line: string, i: number) => boolean) => {
    const end = lines.findIndex((line, i) => !test(line, i))
    return lines.splice(0, end < 0 ? lines.length : end)
  }
  for (let line = lines[0]; line !== undefined; line = lines[0]) {
    const heading = /^#{1,6} +(.*)$/.exec(line)
    const item = listItem.exec(line)
    if (/^ *```[^`]*$/.test(line)) {
      const code = take((l, i) => i === 0 || !l.trimStart().startsWith('```')).slice(1)
      const language = line.trim().slice(3).trim().toLowerCase() || undefined
      out.push({ type: 'text', body: [{ type: 'code', text: code.join('\n'), language }] })
      lines.shift()
    } else if (heading || isRule(line) || !line.trim()) {
      if (line.trim()) out.push(heading ? { type: 'header', body: inline(heading[1] ?? '') } : { type: 'divider' })
      lines.shift()
    } else if (item) {
      const kind = (m: RegExpExecArray | null) => m && `${m[1]}${!m[2]}`
      const items = take((l) => kind(listItem.exec(l)) === kind(item)).map((l) => inline(listItem.exec(l)?.[3] ?? ''))
      out.push({ type: 'list', items, indent: (item[1] ?? '').length >> 1, start: item[2] ? +item[2] : undefined })
    } else if (line.includes('|') && tableRule.test(lines[1] ?? '')) {
      const rows = take((l) => l.includes('|')).filter((_, i) => i !== 1)
      out.push({ type: 'table', rows: rows.map((row) => cells(row).map(inline)), align: [] })
    } else {
      const paragraph = take((l, i) => i === 0 || !(/^(?: *$|#{1,6} | *```)/.test(l) || listItem.test(l) || isRule(l)))
      out.push({ type: 'text', body: inline(paragraph.join('\n')) })
    }
  }
  return out
}

const isRule = (line: string) => /^(?:-{3,}|\*{3,}|_{3,})$/.test(line.trim())

const cells = (row: string) =>
  row
    .trim()
    .replace(/^\||\|$/g, '')
    .split('|')
    .map((cell) => cell.trim())

/** Converts Markdown's inline syntax to mrkdwn and parses it. */
function inline(source: string): Block[] {
  const syntax = /`[^`\n]+`|!?\[([^[\]\n]*)\]\(([^()<>\s]+)\)|(\*{1,3}|__|~~)([^*\s][^*\n]{0,1000}?)\3/g
  const markers: Record<string, string> = { '*': '_', '**': '*', '***': '*_', __: '*', '~~': '~' }
  const convert = (s: string): string =>
    s.replace(syntax, (all, label?: string, href?: string, marker?: string, text?: string) => {
      // Without a URL, as in handlers[i](event), it is text.
      if (href) return /^[a-z]/i.test(href) && isReference(href) ? `<${href}|${label?.replace(/[<>]/g, escape)}>` : all
      const sign = markers[marker ?? '']
      return sign ? sign + convert(text ?? '') + [...sign].reverse().join('') : all
    })
  const withLiteralCode = spans(source).map(({ kind, raw }) => (kind === 'code' ? escape(raw) : raw))
  return mrkdwn(convert(withLiteralCode.join('')))
}
