import { isAddress } from '../model/spans'
import { formatTable, parseHtmlTable, parseSheet, type Table } from './paste-table'

/** Larger clipboard HTML is ignored. It would be slow to parse, and its text would not fit in a message. */
const htmlMax = 2_000_000

/**
 * Converts clipboard content to message text: tables and code become code blocks, and links keep their URLs. It returns
 * undefined if the plain text should be pasted unchanged, which is also the fallback if a conversion would lose content.
 */
export function formatPaste(data: { text: string; html: string; fromEditor: boolean }): string | undefined {
  const text = data.text.replace(/\r\n?/g, '\n')
  if (text.includes('```')) return undefined
  if (data.fromEditor) return text.includes('\n') ? fenced(text) : undefined
  const page = parseHtml(data.html)
  const linked = withLinks(text, page)
  if (isList(text)) return linked.replace(listItem, '$1 ')
  const table = page.querySelector('table')
  if (text.includes('\n') && table && isCodeViewer(table)) return fenced(text)
  if (linked !== text && !looksLikeCode(text)) return linked // a code block cannot hold links
  const rows = table ? wholeTable(page, table) : parseSheet(text)
  if (rows) return fenced(formatTable(rows))
  return looksLikeCode(text) ? fenced(text) : undefined
}

function fenced(text: string): string {
  return '```\n' + text.replace(/^\n+/, '').trimEnd() + '\n```'
}

/** Parses clipboard HTML. It is never rendered, so it cannot run scripts or fetch resources. */
function parseHtml(html: string): HTMLElement {
  const page = new DOMParser().parseFromString(html.length > htmlMax ? '' : html, 'text/html').body
  for (const hidden of page.querySelectorAll(
    'style, script, [hidden], [style*="display:none"], [style*="display: none"]',
  ))
    hidden.remove()
  return page
}

const visible = (text: string | null) => (text ?? '').replace(/\s/g, '')

/** Returns the table's cells if they hold everything that was copied. */
function wholeTable(page: Element, table: HTMLTableElement): Table | undefined {
  if (table.querySelector('table, pre, input, img[alt]')) return undefined
  const inCells = [...table.rows].map((row) => row.textContent).join('')
  return visible(inCells) === visible(page.textContent) ? parseHtmlTable(table) : undefined
}

/** Reports whether each row is a line of code after empty cells, which show line numbers through CSS. */
function isCodeViewer(table: HTMLTableElement): boolean {
  const gutters = [...table.rows].flatMap((row) => [...row.cells].slice(0, -1))
  return gutters.length > 0 && gutters.every((cell) => !visible(cell.textContent))
}

/** A bullet or number and a tab, as word processors copy list items. U+F0B7 and U+F0A7 are symbol font bullets. */
const listItem = /^([ \t]*(?:[•◦▪‣·●○■§o*–\uf0b7\uf0a7-]|\(?(?:\d+(?:\.\d+)*|[a-z]|[ivx]+)[.)]))\t(?!.*\t)/gimu

function isList(text: string): boolean {
  const tabbed = text.split('\n').filter((line) => line.includes('\t'))
  return tabbed.length > 0 && tabbed.length === text.match(listItem)?.length
}

/**
 * Adds the URLs of the HTML's links to the plain text. It follows the HTML's words through the text, because the text
 * has the better line breaks and list numbers.
 */
function withLinks(text: string, page: Element): string {
  let out = ''
  let copied = 0
  let at = 0
  const skip = (node: Node): number | undefined => {
    let start: number | undefined
    for (const word of node.textContent?.match(/\S+/g) ?? []) {
      const offset = text.slice(at, at + word.length + wordGapMax).indexOf(word)
      if (offset < 0) continue
      start ??= at + offset
      at += offset + word.length
    }
    return start
  }
  const visit = (node: Node): number | undefined => {
    if (node instanceof Text) return skip(node)
    const start = [...node.childNodes].map(visit).find((index) => index !== undefined)
    const href =
      (node instanceof HTMLAnchorElement && node.getAttribute('href')?.replace(/[| ]/g, encodeURIComponent)) || ''
    if (start === undefined || start < copied || !isAddress(href)) return start
    const label = text.slice(start, at)
    if (href.replace(/^mailto:|\/$/g, '') === label.replace(/\/$/, '') || text.trim() === href) return start
    out += text.slice(copied, start) + (/[<>\n]/.test(label) ? `${label} (${href})` : `<${href}|${label}>`)
    copied = at
    return start
  }
  if (page.querySelector('a[href]')) visit(page)
  return out + text.slice(copied)
}

/** The most text that may separate two words of the HTML in the plain text, such as indentation and a list number. */
const wordGapMax = 200

/** Reports whether most lines start or end like source code. */
function looksLikeCode(text: string): boolean {
  const lines = text.split('\n').filter((line) => line.trim())
  const code = lines.filter((line) =>
    /^(\s{2,}|\t)\S|[{};]\s*$|^\s*(\/\/|#include|import |def |func |class |<\/?\w+[^>]*>$|\$ )/.test(line),
  )
  return lines.length >= 3 && code.length > lines.length / 2
}
