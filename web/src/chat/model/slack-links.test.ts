import { expect, test } from 'vitest'
import { parseSlackLink } from './slack-links'

test.each([
  ['https://acme.slack.com/archives/C0AB12345/p1600000001000100', '2020-09-13T12:26:41.000100Z'],
  [
    'https://acme.enterprise.slack.com/archives/C0AB12345/p1600000001999999?thread_ts=1.0',
    '2020-09-13T12:26:41.999999Z',
  ],
  ['https://acme.slack.com/archives/C0AB12345', undefined],
])('%s names a channel or a message', (href, ts) => {
  expect(parseSlackLink(href)).toEqual({ channel: 'C0AB12345', ts })
})

test.each([
  'https://notslack.com/archives/C0AB12345',
  'https://acme.slack.com.example.org/archives/C0AB12345',
  'https://acme.slack.com/archives/C0AB12345/p16',
  'https://acme.slack.com/files/U1/F1',
])('%s is an ordinary link', (href) => {
  expect(parseSlackLink(href)).toBeUndefined()
})
