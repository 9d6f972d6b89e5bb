import { withMarkup } from './paste-markup'
import { formatTable, parseHtmlTable, parseSheet, type Table } from './paste-table'

/** Larger clipboard HTML is ignored. It would be slow to parse, and its text would not fit in a message. */
const htmlMax = 2_000_000

/**
 * Converts clipboard content to message text: tables and code become code blocks, and links and lists are kept. It returns
 * undefined if the plain text should be pasted unchanged, which is also the fallback if a conversion would lose content.
 */
export function formatPaste(data: { text: string; html: string; fromEditor: boolean }): string | undefined {
  const text = data.text.replace(/\r\n?/g, '\n')
  if (text.includes('```')) return undefined
  if (data.fromEditor) return text.includes('\n') ? fenced(text) : undefined
  const page = parseHtml(data.html)
  const { text: linked, hasList } = withMarkup(text, page)
  if (hasList) return linked
  if (isList(text)) return linked.replace(listItem, '$1 ').replace(otherBullet, '$1• ')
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

/** The bullets of word processors that message text does not have. */
const otherBullet = /^([ \t]*)[·●○■§o–\uf0b7\uf0a7] /gm

function isList(text: string): boolean {
  const tabbed = text.split('\n').filter((line) => line.includes('\t'))
  return tabbed.length > 0 && tabbed.length === text.match(listItem)?.length
}

/** Reports whether most lines start or end like source code. */
function looksLikeCode(text: string): boolean {
  const lines = text.split('\n').filter((line) => line.trim())
  const code = lines.filter((line) =>
    /^(\s{2,}|\t)\S|[{};]\s*$|^\s*(\/\/|#include|import |def |func |class |<\/?\w+[^>]*>$|\$ )/.test(line),
  )
  return lines.length >= 3 && code.length > lines.length / 2
}
