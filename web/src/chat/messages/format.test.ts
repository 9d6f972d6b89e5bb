import { expect, test } from 'vitest'
import { startMention, toggleFence, type Replacement } from './format'
import { linkSelection, startLink } from './format-link'
import { continueList, toggleList, toggleQuote } from './format-list'

/** Applies a command to text in which guillemets mark the selection. */
function apply(input: string, command: (value: string, from: number, to: number) => Replacement | undefined) {
  const value = input.replace(/[«»]/g, '')
  const change = command(value, input.indexOf('«'), input.indexOf('»') - 1)
  if (!change) return undefined
  const { from, to, text, start, end } = change
  const result = value.slice(0, from) + text + value.slice(to)
  return `${result.slice(0, start)}«${result.slice(start, end)}»${result.slice(end)}`
}

test('a code fence keeps indentation and can be removed again', () => {
  const fenced = apply('«  run()»', toggleFence)
  expect(fenced).toBe('```\n«  run()»\n```')
  expect(apply(fenced ?? '', toggleFence)).toBe('«  run()»')
  expect(apply('see\n```\nrun«»()\n```', toggleFence)).toBe('see\nrun«»()')
  expect(apply(apply('«»', toggleFence) ?? '', toggleFence)).toBe('«»')
})

test.each([
  ['«»', '> «»'],
  ['> on«»e', 'on«»e'],
  ['«> one\ntwo»', '«> one\n> two»'],
])('the quote button turns %j into %j', (input, want) => {
  expect(apply(input, toggleQuote)).toBe(want)
})

test('a mention is separated from the preceding word', () => {
  expect(['', 'hi', 'hi,', 'hi ', 'hi\n', '('].map(startMention)).toEqual(['@', ' @', ' @', '@', '@', '@'])
})

test.each([
  ['- one«»', '- one\n- «»'],
  ['a\n  9) one«»\nb', 'a\n  9) one\n  10) «»\nb'],
  ['> * one«»two', '> * one\n> * «»two'],
  ['- one\n- «»', '- one\n«»'],
  ['> one«»', '> one\n> «»'],
  ['> one\n> «»', '> one\n«»'],
  ['«»- one', undefined],
  ['-5«»', undefined],
])('a line break turns %j into %j', (input, want) => {
  expect(apply(input, continueList)).toBe(want)
})

test.each([
  ['«»', false, '- «»'],
  ['«»\nb', false, '- «»\nb'],
  ['on«»e', true, '1. on«»e'],
  ['o«ne\n\ntwo\n»three', true, '«1. one\n\n2. two»\nthree'],
  ['«1. one\n  2. two»', false, '«- one\n  - two»'],
  ['«- one\n- two»', false, '«one\ntwo»'],
])('the list button turns %j (numbered: %s) into %j', (input, numbered, want) => {
  expect(apply(input, (...selection) => toggleList(...selection, numbered))).toBe(want)
})

test.each([
  ['see «the plan »now', 'see [the plan](«https://») now'],
  ['«https://x.org»', '[«»](https://x.org)'],
  ['«»', '[«»](https://)'],
])('the link button turns %j into %j', (input, want) => {
  expect(apply(input, startLink)).toBe(want)
})

test.each([
  ['see «the plan »now', 'https://x.org\n', 'see [the plan](https://x.org)«» now'],
  ['«a[0]»', 'https://x.org/a|b', '<https://x.org/a%7Cb|a[0]>«»'],
  ['«plan»', 'https://x.org/a)', '<https://x.org/a)|plan>«»'],
  ['«plan»', 'javascript:run()', undefined],
  ['«plan»', 'https://x.org and more', undefined],
  ['plan«»', 'https://x.org', undefined],
  ['«two\nlines»', 'https://x.org', undefined],
  ['«https://old.org»', 'https://x.org', undefined],
  ['[plan](«https://»)', 'https://x.org', undefined],
  ['`curl «URL»`', 'https://x.org', undefined],
])('pasting over %j the text %j gives %j', (input, pasted, want) => {
  expect(apply(input, (...selection) => linkSelection(...selection, pasted))).toBe(want)
})
