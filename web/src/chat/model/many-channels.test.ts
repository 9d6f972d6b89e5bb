import { beforeEach, expect, it, vi } from 'vitest'
import { ChannelModel } from './channel.svelte'
import { display } from './testing/display.svelte'
import { browser, network, server, settled, useWorkspace, visit } from './testing/fixture'
import { first } from './testing/page'

useWorkspace()

beforeEach(() => {
  for (let n = 0; n < 500; n++) server.channel(`C${1_000 + n}`, `team-${n}`, ['U1', 'U2'])
})

/** Opens a page that displays the lists of channels and the totals. */
async function open() {
  const { ws } = await visit()
  display(() => [ws.channels, ws.directs])
  return display(() => [ws.unread, ws.mentions, ws.unreadThreads, ws.unreadMentions])
}

/** Returns the number of channels that the client reads in order to handle an event. */
async function channelsRead(cause: () => unknown): Promise<number> {
  const read = vi.spyOn(ChannelModel.prototype, 'isMember', 'get')
  await settled(cause())
  return new Set(read.mock.contexts).size
}

it('updates the page once for the read states of a new connection', async () => {
  for (let n = 0; n < 500; n++) server.post(`C${1_000 + n}`, 'U2', 'hello')
  network().ms = 20
  const ws = first(await browser.open())
  const shown = new Set<number>()
  display(() => shown.add(ws.unread))
  await settled()
  expect([...shown]).toEqual([0, 500])
})

it('updates the totals for a message without reading every channel', async () => {
  const totals = await open()
  expect(await channelsRead(() => server.post('C1250', 'U2', '@ann hello'))).toBeLessThan(50)
  expect(totals.value).toEqual([1, 1, 0, 1])
})

it('updates the totals for a reply without reading every channel', async () => {
  const root = server.post('C1250', 'U1', 'question')
  const totals = await open()
  expect(await channelsRead(() => server.post('C1250', 'U2', '@ann answer', root.message_id))).toBeLessThan(50)
  expect(totals.value).toEqual([0, 1, 1, 1])
})

it('updates the totals for a direct message without reading every channel', async () => {
  for (const user of ['U2', 'U3']) {
    server.direct(`D${user}`, ['U1', user])
    server.post(`D${user}`, 'U1', 'hello')
  }
  const totals = await open()
  expect(await channelsRead(() => server.post('DU3', 'U3', 'hello'))).toBeLessThan(50)
  expect(totals.value?.slice(0, 2)).toEqual([1, 1])
})
