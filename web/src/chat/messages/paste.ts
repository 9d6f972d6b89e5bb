/** Formats a pasted table or code as a code block. Returns undefined if the text should be pasted unchanged. */
export function formatPaste(data: { text: string; html: string; fromEditor: boolean }): string | undefined {
  const text = data.text.replace(/\r\n?/g, '\n')
  const rows = tableOf(data.html) ?? sheetOf(text)
  if (rows) return fenced(formatTable(rows))
  if (text.includes('\n') && !text.includes('```') && (data.fromEditor || looksLikeCode(text))) return fenced(text)
  return undefined
}

function fenced(text: string): string {
  return '```\n' + text.replace(/^\n+|\s+$/g, '') + '\n```'
}

/** Parses an HTML table from the clipboard. The HTML is never rendered, so it cannot run scripts or fetch resources. */
function tableOf(html: string): string[][] | undefined {
  if (!/<table/i.test(html)) return undefined
  const page = new DOMParser().parseFromString(html, 'text/html')
  const tables = page.querySelectorAll('table')
  const around = page.body.textContent?.trim().length ?? 0
  const inside = tables[0]?.textContent?.trim().length ?? 0
  // Some email clients use tables to lay out whole messages.
  if (tables.length !== 1 || around > inside * 1.2) return undefined
  const rows = [...page.querySelectorAll('tr')].map((row) =>
    [...row.querySelectorAll('th, td')].map((cell) => (cell.textContent ?? '').replace(/\s+/g, ' ').trim()),
  )
  return isTable(rows) ? rows : undefined
}

/** Parses spreadsheet cells: lines that all have the same number of tabs. */
function sheetOf(text: string): string[][] | undefined {
  const rows = text
    .replace(/\n$/, '')
    .split('\n')
    .map((line) => line.split('\t'))
  const indented = rows.some((row) => row[0] === '')
  return !indented && isTable(rows) && rows.every((row) => row.length === rows[0]?.length) ? rows : undefined
}

function isTable(rows: readonly (readonly string[])[]): boolean {
  return rows.length > 1 && rows.length <= 200 && rows.every((row) => row.length > 1)
}

/** Formats rows as aligned columns with a rule under the header. Numbers are right-aligned. */
function formatTable(rows: readonly (readonly string[])[]): string {
  const columns = Math.max(...rows.map((row) => row.length))
  const cells = Array.from({ length: columns }, (_, c) => rows.map((row) => row[c] ?? ''))
  const widths = cells.map((column) => Math.max(...column.map(width)))
  const numbers = cells.map((column) => column.slice(1).every((cell) => /^[-+−]?[\d.,\s]*\d\s?[%€$£]?$|^$/.test(cell)))
  const line = (row: readonly string[]) =>
    widths
      .map((wide, c) => {
        const cell = row[c] ?? ''
        const padding = ' '.repeat(wide - width(cell))
        return numbers[c] ? padding + cell : cell + padding
      })
      .join('  ')
      .trimEnd()
  const [first = [], ...rest] = rows
  return [line(first), widths.map((wide) => '-'.repeat(wide)).join('  '), ...rest.map(line)].join('\n')
}

function width(text: string): number {
  return [...text].length
}

/** Reports whether most lines start or end like source code. */
function looksLikeCode(text: string): boolean {
  const lines = text.split('\n').filter((line) => line.trim())
  const code = lines.filter((line) =>
    /^(\s{2,}|\t)\S|[{};]\s*$|^\s*(\/\/|#include|import |def |func |class |<\/?\w+[^>]*>$|\$ )/.test(line),
  )
  return lines.length >= 3 && code.length > lines.length / 2
}
