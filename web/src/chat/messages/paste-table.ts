/** Rows of cells. A cell may have several lines. */
export type Table = readonly (readonly string[])[]

const rowsMax = 200
const columnsMax = 100

/** Returns the cells of an HTML table in their displayed columns. A merged cell leaves empty cells where it extends. */
export function parseHtmlTable(table: HTMLTableElement): Table | undefined {
  if (table.rows.length > rowsMax) return undefined
  const rows = Array.from(table.rows, (): (string | undefined)[] => [])
  for (const [r, row] of [...table.rows].entries()) {
    let c = 0
    for (const cell of row.cells) {
      while (rows[r]?.[c] !== undefined) c++
      if (c + cell.colSpan > columnsMax) return undefined
      for (const [down, covered] of rows.slice(r, r + (cell.rowSpan || rowsMax)).entries())
        for (let right = 0; right < cell.colSpan; right++) covered[c + right] = down || right ? '' : cellText(cell)
    }
  }
  return checked(rows.map((row) => Array.from(row, (cell) => cell ?? '')))
}

function cellText(cell: Element): string {
  const textOf = (node: Node): string => {
    if (node instanceof Text) return node.data.replace(/\s+/g, ' ')
    const inner = [...node.childNodes].map(textOf).join('')
    if (node.nodeName === 'SUP') return `^${inner}`
    return /^(BR|HR|P|DIV|LI|DT|DD|H\d|BLOCKQUOTE)$/.test(node.nodeName) ? `\n${inner}\n` : inner
  }
  return textOf(cell)
    .split('\n')
    .map((line) => line.trim())
    .filter(Boolean)
    .join('\n')
}

/** Parses spreadsheet cells: lines that all have the same number of tabs. */
export function parseSheet(text: string): Table | undefined {
  const rows = text
    .replace(/\n$/, '')
    .split('\n')
    .map((line) => line.split('\t'))
  return rows.every((row) => row[0] !== '' && row.length === rows[0]?.length) ? checked(rows) : undefined
}

/** Accepts rows that have text in at least two columns. Anything else only uses a table for layout. */
function checked(rows: Table): Table | undefined {
  const used = new Set(rows.flatMap((row) => row.flatMap((cell, c) => (cell ? [c] : []))))
  return rows.length > 1 && rows.length <= rowsMax && used.size > 1 && used.size <= columnsMax ? rows : undefined
}

/** Formats rows as aligned columns with a rule under the header. Numbers are right-aligned. */
export function formatTable(rows: Table): string {
  const [header = [], ...rest] = rows.map(linesOf)
  const body = rest.flat()
  const columns = Array.from({ length: Math.max(...rows.map((row) => row.length)) }, (_, c) => ({
    wide: [...header, ...body].reduce((widest, line) => Math.max(widest, width(line[c] ?? '')), 0),
    numeric: body.every((line) => /^[-+−]?[\d.,\s]*\d\s?[%€$£]?$|^$/.test(line[c] ?? '')),
  }))
  const format = (line: readonly string[]) =>
    columns
      .map(({ wide, numeric }, c) => {
        const cell = line[c] ?? ''
        const padding = ' '.repeat(wide - width(cell))
        return numeric ? padding + cell : cell + padding
      })
      .join('  ')
      .trimEnd()
  return [...header, columns.map(({ wide }) => '-'.repeat(wide)), ...body].map(format).join('\n')
}

/** Splits a row into as many lines as its tallest cell has. */
function linesOf(row: readonly string[]): string[][] {
  const cells = row.map((cell) => cell.split('\n'))
  return Array.from({ length: Math.max(...cells.map((cell) => cell.length)) }, (_, n) =>
    cells.map((cell) => cell[n] ?? ''),
  )
}

function width(text: string): number {
  return [...text].length
}
