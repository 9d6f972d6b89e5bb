import { expect, test } from 'vitest'
import { findStyles } from './styles'

const known = { picked: () => 0, user: (name: string) => name === 'ann', channel: (name: string) => name === 'ops' }

test.each<[string, string[]]>([
  ['a *b _c_* ~d~', ['bold b ', 'bold italic c', 'struck d']],
  ['*a* a [*b* c](https://x.org)', ['bold a', 'bold b', 'link [*b* c](https://x.org)']],
  ['- *- a*', ['bold - a']],
  ['2 * 3 * 4 and snake_case_name', []],
  ['`*a*` https://x.org/_b_', ['code `*a*`', 'link https://x.org/_b_']],
  ['@ann, @nobody and @here in #ops. #none', ['mention @ann', 'mention @here', 'mention #ops']],
  ['> a\n> *b*\nc', ['quote a', 'quote bold b']],
])('the draft %j', (text, want) => {
  const styles = findStyles(text, known).filter(({ style }) => style !== 'marker')
  expect(styles.map(({ from, to, style }) => `${style.trim()} ${text.slice(from, to)}`)).toEqual(want)
})
