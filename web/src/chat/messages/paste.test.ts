import { expect, test } from 'vitest'
import { formatPaste } from './paste'

const paste = (text: string, html = '', fromEditor = false) => formatPaste({ text, html, fromEditor })

test('spreadsheet cells become an aligned table', () => {
  expect(paste('Name\tAge\nAnn\t7\nBob\t41\n')).toBe('```\nName  Age\n----  ---\nAnn     7\nBob    41\n```')
})

test('an HTML table becomes an aligned table', () => {
  const html = '<p></p><table><tr><th>City</th><th>Land</th></tr><tr><td>Köln</td><td>DE</td></tr></table>'
  expect(paste('City Land Köln DE', html)).toBe('```\nCity  Land\n----  ----\nKöln  DE\n```')
})

test('code becomes a code block and keeps its indentation', () => {
  expect(paste('func main() {\n\tfmt.Println(1)\n}\n')).toBe('```\nfunc main() {\n\tfmt.Println(1)\n}\n```')
  expect(paste('a\nb', '', true)).toBe('```\na\nb\n```')
})

test.each([
  'one line',
  'Dear all,\n\nthe release is today.\nAnn',
  '- milk\n- bread\n- tea',
  '```\nalready()\n{\n}\n```',
])('%j is pasted unchanged', (text) => {
  expect(paste(text)).toBeUndefined()
})
