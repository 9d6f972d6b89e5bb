import { expect, test } from 'vitest'
import { startMention, toggleFence, toggleInline, type Replacement } from './format'

/** Applies a command to text in which brackets mark the selection. */
function apply(input: string, command: (value: string, from: number, to: number) => Replacement): string {
  const value = input.replace(/[[\]]/g, '')
  const { from, to, text, start, end } = command(value, input.indexOf('['), input.indexOf(']') - 1)
  const result = value.slice(0, from) + text + value.slice(to)
  return `${result.slice(0, start)}[${result.slice(start, end)}]${result.slice(end)}`
}

test.each([
  ['ship [it ]today', 'ship *[it]* today'],
  ['ship[ it\n]today', 'ship *[it]*\ntoday'],
  ['re[lea]se', '*[release]*'],
  ['这是[重要]的', '这是*[重要]*的'],
  ['[one \n\ntwo]', '*[one* \n\n*two]*'],
  ['[- one\n> two]', '[- *one*\n> *two*]'],
  ['say []', 'say *[]*'],
  ['say *[]*', 'say []'],
  ['ship *[it]* today', 'ship [it] today'],
  ['ship [*it* ]today', 'ship [it] today'],
  ['*[one*\n*two]*', '[one\ntwo]'],
])('bold turns %j into %j', (input, want) => {
  expect(apply(input, (...selection) => toggleInline(...selection, '*'))).toBe(want)
})

test('a code fence keeps indentation and can be removed again', () => {
  const fenced = apply('[  run()]', toggleFence)
  expect(fenced).toBe('```\n[  run()]\n```')
  expect(apply(fenced, toggleFence)).toBe('[  run()]')
})

test('a mention is separated from the preceding word', () => {
  expect(['', 'hi', 'hi,', 'hi ', 'hi\n', '('].map(startMention)).toEqual(['@', ' @', ' @', '@', '@', '@'])
})
