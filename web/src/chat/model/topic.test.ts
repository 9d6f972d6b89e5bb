import { expect, test } from 'vitest'
import { lineText } from './body'
import { parseTopic } from './topic'

test('a topic has links and emoji', () => {
  expect(parseTopic(':mega: See https://example.com/handbook').filter((part) => part.type !== 'text')).toMatchObject([
    { type: 'emoji', name: 'mega' },
    { type: 'link', href: 'https://example.com/handbook' },
  ])
})

test.each(['> https://example.com', '- one', '1. first', '<b>bold</b>', ''])('the topic %j keeps its text', (topic) => {
  expect(lineText(parseTopic(topic))).toBe(topic)
})
