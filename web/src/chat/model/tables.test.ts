import { expect, it } from 'vitest'
import { parseBody, toPlainText } from './body'
import { withTables } from './tables'
import type { Block } from './types'

const text = (body: readonly Block[]) => toPlainText(body, () => '')
const shown = (source: string) =>
  withTables(parseBody(source)).map((node) =>
    node.type === 'table' ? node.rows.map((row) => row.map(text).join(';')) : node.type === 'text' && text(node.body),
  )

it.each([
  ['| a | b |\n|---|---|\n| *1* | 2 |', [['a;b', '1;2']]],
  ['before\na | b\n:-: | --:\n1 | 2\n\nafter', ['before', ['a;b', '1;2'], 'after']],
  ['| a | b |\n|-|-|\n| `x|y` | p\\|q |\n|| <https://a.test|link> | extra |', [['a;b', 'x|y;p|q', ';link;extra']]],
  ['a | b\n|---|', ['a | b |---|']],
  ['```\na | b\n--|--\n```', ['a | b --|--']],
])('finds the tables in %j', (source, want) => expect(shown(source)).toEqual(want))

it('aligns columns', () => {
  expect(withTables(parseBody('a|b|c\n---|:-:|--:'))).toMatchObject([{ align: ['start', 'center', 'end'] }])
})

it('leaves a very large table as text', () => {
  expect(withTables(parseBody(`a|b\n${'-|-\n'.repeat(2_000)}`))).toMatchObject([{ type: 'text' }])
})
