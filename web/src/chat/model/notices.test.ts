import { expect, test, vi } from 'vitest'
import { pushDeviceKey } from './device'
import { hasKeyword } from './keywords'
import { server, settled, useWorkspace, visit } from './testing/fixture'
import { advance } from './testing/page'
import type { WireNotificationSettings } from './wire'

useWorkspace()

test.each<[Partial<WireNotificationSettings>, string[]]>([
  [{}, ['@ann hi', 'a reply']],
  [{ level: 'all' }, ['hello', 'Outage!', '@ann hi', 'a reply']],
  [{ level: 'none', keywords: ['outage'] }, []],
  [{ keywords: ['outage'], threads: false }, ['Outage!', '@ann hi']],
  [{ level: 'all', channels: { C1: 'none' } }, []],
  [{ level: 'none', channels: { C1: 'mentions' } }, ['@ann hi', 'a reply']],
])('the settings %j notify about %j', async (settings, expected) => {
  Object.assign(server.account('U1').notifications, settings)
  const root = server.post('C1', 'U1', 'a question')
  const { ws } = await visit()
  const notices: string[] = []
  ws.onNotice((n) => notices.push(n.message.text))
  for (const text of ['hello', 'Outage!', '@ann hi']) await settled(server.post('C1', 'U2', text))
  await settled(server.post('C1', 'U2', 'a reply', root.message_id))
  expect(notices).toEqual(expected)
})

test('turning notifications off on another device takes effect within a minute', async () => {
  const { ws } = await visit()
  const listener = vi.fn()
  ws.onNotice(listener)
  server.account('U1').notifications.level = 'none'
  await advance(60_000)
  await settled(server.post('C1', 'U2', '@ann hi'))
  expect(listener).not.toHaveBeenCalled()
})

test.each([
  ['The DB is down', 'db', true],
  ['dbms, then (db)', 'db', true],
  ['feedback', 'db', false],
  ['Größe', 'grö', false],
  ['we use C++.', 'c++', true],
  ['本番障害です', '障害', true],
])('%j has the keyword %j: %s', (text, keyword, expected) => {
  expect(hasKeyword(text, [keyword])).toBe(expected)
})

const reportedActive = () => [...server.sockets].map((s) => s.active)

test('a page reports the user as away after five minutes without input, also on a new connection', async () => {
  await visit()
  await advance(4 * 60_000)
  dispatchEvent(new Event('keydown'))
  await advance(4 * 60_000)
  expect(reportedActive()).toEqual([true])
  await advance(61_000)
  expect(reportedActive()).toEqual([false])
  server.cut()
  await advance(2_000)
  expect(reportedActive()).toEqual([false])
  dispatchEvent(new Event('pointermove'))
  await advance(10)
  expect(reportedActive()).toEqual([true])
})

test('a page that loads in the background reports the user as away', async () => {
  vi.spyOn(document, 'visibilityState', 'get').mockReturnValue('hidden')
  await visit()
  await settled()
  expect(reportedActive()).toEqual([false])
})

test.each([
  ['visibilitychange', '', true],
  ['visibilitychange', 'D1', false],
  ['freeze', '', false],
  ['pagehide', '', false],
])('after %s in a hidden page with the push device %j, active is %s', async (type, device, expected) => {
  const { ws } = await visit()
  localStorage.setItem(pushDeviceKey(ws.id), device)
  const visibility = vi.spyOn(document, 'visibilityState', 'get').mockReturnValue('hidden')
  await settled(document.dispatchEvent(new Event(type, { bubbles: true })))
  expect(reportedActive()).toEqual([expected])
  visibility.mockReturnValue('visible')
  await settled(document.dispatchEvent(new Event('visibilitychange')))
  expect(reportedActive()).toEqual([true])
})
