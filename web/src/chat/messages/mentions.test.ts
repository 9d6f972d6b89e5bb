import { expect, test } from 'vitest'
import { everyoneMention, restoreMentions, showMentions } from './mentions'

const show = (text: string) => showMentions(text, (id) => ({ U1: 'ann', U2: 'bob', U3: 'here' })[id] ?? id)

test.each([
  ['<@U1>, ask *<@U2|Robert>* or <@U1>.', '@ann, ask *@bob* or @ann.'],
  ['<!here> <@U3>', '@here <@U3>'],
  ['`<@U1> @ann` <@U1>', '`<@U1> @ann` @ann'],
  ['<@U1>s and cc<@U2> and <@U1><@U2>', '<@U1>s and cc<@U2> and @ann<@U2>'],
])('%j is edited as %j and keeps its mentions', (stored, shown) => {
  const { text, mentions } = show(stored)
  expect(text).toBe(shown)
  expect(restoreMentions(`${text} ok`, mentions)).toBe(`${stored} ok`)
})

test('a changed name no longer mentions the original user', () => {
  const typed = '@anna @ann.lee @bob me@ann.org'
  expect(restoreMentions(typed, show('<@U1>').mentions)).toBe(typed)
})

test.each([
  ['@here and @Channel.', '@channel'],
  ['<!here> look', '@here'],
  ['`@channel` @here-and-now me@everyone.org', ''],
])('%j mentions everyone with %j', (text, expected) => {
  expect(everyoneMention(text)).toBe(expected)
})
