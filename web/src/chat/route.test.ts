import { expect, test } from 'vitest'
import { emptyRoute, parseRoute, formatRoute, type Route } from './route'

const at = (path: string) => parseRoute(new URL(path, 'https://chat.example.org'))

test.each<[string, Route]>([
  ['/w/acme', { slug: 'acme', channelId: '', messageId: '' }],
  ['/w/acme/C1', { slug: 'acme', channelId: 'C1', messageId: '' }],
  ['/w/acme/C1/M1', { slug: 'acme', channelId: 'C1', messageId: 'M1' }],
  [
    '/w/acme/C1?thread=M2&reply=M3',
    { slug: 'acme', channelId: 'C1', messageId: '', pane: { kind: 'thread', rootId: 'M2', replyId: 'M3' } },
  ],
  [
    '/w/acme/C1?search=%22new+deploy%22+from%3Abob',
    { slug: 'acme', channelId: 'C1', messageId: '', view: 'search', query: '"new deploy" from:bob' },
  ],
  ['/w/acme/C1?about=', { slug: 'acme', channelId: 'C1', messageId: '', pane: { kind: 'about' } }],
  ['/w/acme/C1?pins=', { slug: 'acme', channelId: 'C1', messageId: '', pane: { kind: 'pins' } }],
  ['/w/acme/admin/sign-in', { slug: 'acme', channelId: '', messageId: '', admin: 'sign-in' }],
  ['/w/acme?view=saved', { slug: 'acme', channelId: '', messageId: '', view: 'saved' }],
  [
    '/w/acme/C1?view=threads&thread=M2',
    { slug: 'acme', channelId: 'C1', messageId: '', view: 'threads', pane: { kind: 'thread', rootId: 'M2' } },
  ],
])('%s round-trips through parsing and formatting', (path, spot) => {
  expect(at(path)).toEqual(spot)
  expect(formatRoute(spot)).toBe(path)
})

test.each(['/', '/elsewhere/acme', '/w'])('%s parses as the empty route', (path) => {
  expect(at(path)).toEqual(emptyRoute)
})

test.each(['/w/acme/admin', '/w/acme/admin/unknown'])('%s opens the first admin page', (path) => {
  expect(at(path).admin).toBe('members')
})

test('an invalid percent escape is left unchanged', () => {
  expect(at('/w/acme/%zz').channelId).toBe('%zz')
})
