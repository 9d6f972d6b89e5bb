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

const table = (...rows: string[]) => `<table>${rows.map((row) => `<tr>${row}</tr>`).join('')}</table>`

test.each(['5<br>75', '<p>5</p><p>75</p>', '<ul><li>5<li>75</ul>'])(
  'the lines of the cell %s stay separate',
  (cell) => {
    expect(paste('', table('<th>Part<th>No', `<td>nuts<td>${cell}`))).toBe(
      '```\nPart  No\n----  --\nnuts   5\n      75\n```',
    )
  },
)

test('an exponent does not merge with its base', () => {
  expect(paste('', table('<th>A<th>B', '<td>x<td>10<sup>3</sup>'))).toContain('10^3')
})

test('merged cells keep the other cells in their columns', () => {
  const html = table('<th>A<th>B<th>C', '<td rowspan=2>x<td>1<td>2', '<td>3<td>4', '<td colspan=2>y<td>5')
  expect(paste('', html)).toBe('```\nA  B  C\n-  -  -\nx  1  2\n   3  4\ny     5\n```')
})

test.each([
  ['text before it', '<p>v2</p>' + table('<td>a long heading<td>another one', '<td>c<td>d')],
  ['a caption', '<table><caption>v2</caption><tr><td>a<td>b<tr><td>c<td>d</table>'],
  ['a nested table', table(`<td>a<td>${table('<td>1<td>2')}`, '<td>c<td>d')],
  ['too many columns', table('<td colspan=1000>a<td>b', '<td>c<td>d')],
])('a table with %s is pasted as plain text', (_, html) => {
  expect(paste('v2\na\tb\nc\td', html)).toBeUndefined()
})

test('code from a viewer with line numbers keeps its indentation', () => {
  expect(paste('while a:\n  b()', table('<td><td>while a:', '<td><td>  b()'))).toBe('```\nwhile a:\n  b()\n```')
})

test.each([
  ['•\tTea\n•\tAsk @ida', '• Tea\n• Ask @ida'],
  ['Steps\n1.\tPlan\n\ta)\tDraft\n2.\tShip', 'Steps\n1. Plan\n\ta) Draft\n2. Ship'],
])('the list %j stays a list', (text, want) => {
  expect(paste(text)).toBe(want)
})

test.each([
  ['docs or docs', 'docs or <a href="https://x.org/a|b"><b>docs</b></a>', 'docs or <https://x.org/a%7Cb|docs>'],
  ['a > b', '<a href="https://x.org">a &gt; b</a>', 'a > b (https://x.org)'],
  ['a\tb\nc\td', table('<td>a<td>b', '<td>c<td><a href="https://x.org">d</a>'), 'a\tb\nc\t<https://x.org|d>'],
  ['https://x.org', '<a href="https://x.org/">https://x.org</a>', undefined],
  ['https://x.org/plan', '<a href="https://x.org/plan">The plan</a>', undefined],
  ['run', '<a href="javascript:run()">run</a>', undefined],
])('the links in %j are kept', (text, html, want) => {
  expect(paste(text, html)).toBe(want)
})

test.each([
  ['Tea\nMilk', '<ul><li>Tea<li>Milk</ul>', '- Tea\n- Milk'],
  [
    'Steps\nPlan\nDraft\nShip',
    '<p>Steps<ol start=3><li>Plan <ul><li>Draft</ul><li>Ship</ol>',
    'Steps\n3. Plan\n  - Draft\n4. Ship',
  ],
  ['a\nb\nc', '<ol><li><p>a</li><ol><li><p>b</ol><li><p>c</ol>', '1. a\n  1. b\n2. c'],
  ['    1. 1 egg\n    2. Milk', '<ol><li>1 egg<li>Milk</ol>', '1. 1 egg\n2. Milk'],
  [
    'A. Lincoln\ndocs',
    '<ul><li>A. Lincoln<li><a href="https://x.org">docs</a></ul>',
    '- A. Lincoln\n- <https://x.org|docs>',
  ],
  ['a();\nb();\nc();', '<ul><li>a();<li>b();<li>c();</ul>', '- a();\n- b();\n- c();'],
  ['\uf0b7\tTea\n\uf0b7\tMilk', '', '• Tea\n• Milk'],
  ['Tea', '<ul><li>Tea</ul>', undefined],
])('the list items of %j get markers', (text, html, want) => {
  expect(paste(text, html)).toBe(want)
})
