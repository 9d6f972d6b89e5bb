import { describe, expect, it } from 'vitest'
import { display } from './testing/display.svelte'
import { browser, network, server, settled, texts, useWorkspace, visit } from './testing/fixture'
import { advance, first } from './testing/page'
import type { Workspace } from './types'
import type { WireMessage } from './wire'

useWorkspace()

const fill = (channel: string, length: number) => Array.from({ length }, (_, n) => server.post(channel, 'U2', `m${n}`))

/** Closes all pages, and opens a new one while the network fails. */
async function restart(fault: 'down' | 'hangs' = 'down') {
  await settled()
  browser.close()
  network()[fault] = true
  return first(await browser.open())
}

async function reconnect(): Promise<void> {
  Object.assign(network(), { down: false, hangs: false })
  await advance(60_000)
}

async function mentions(ws: Workspace) {
  const view = await settled(display(() => ws.mentionList.items.map((e) => e.message.text)))
  view.remove()
  return view.value
}

describe.each(['down', 'hangs'] as const)('with the network fault "%s", a new page', (fault) => {
  it('shows the direct messages of a conversation that it has never opened', async () => {
    await visit()
    server.direct('D1', ['U1', 'U2'])
    server.requests.length = 0
    fill('D1', 2)
    const room = await settled((await restart(fault)).open('D1'))
    expect([texts(room), room.items[0]?.author.label]).toEqual([['m0', 'm1'], 'Bob'])
    expect(server.requests.filter((r) => /messages|mentions/.test(r))).toEqual([])
  })

  it('shows a mention, and leaves the earlier messages unread until they have loaded', async () => {
    const [oldest] = fill('C2', 80)
    await visit()
    const { message_id } = server.post('C2', 'U2', '@ann look')
    const ws = await restart(fault)
    const room = await settled(ws.open('C2'))
    expect([texts(room), room.atStart, await mentions(ws)]).toEqual([['@ann look'], false, ['@ann look']])
    room.markRead(message_id)
    await advance(120_000)
    await reconnect()
    expect([room.provisional, room.firstUnread, room.channel.unread]).toEqual([false, oldest?.message_id, 81])
  })

  it('follows links to mentions in a channel and in a thread', async () => {
    const threadRoot = server.post('C2', 'U2', 'root').message_id
    server.post('C2', 'U2', 'earlier', threadRoot)
    await visit()
    const top = server.post('C2', 'U2', '@ann top')
    const reply = server.post('C2', 'U2', '@ann reply', threadRoot)
    const ws = await restart(fault)
    const { room } = await settled(ws.jump('C2', { messageId: top.message_id }))
    const thread = ws.thread('C2', threadRoot)
    await settled(ws.jump('C2', { messageId: reply.message_id, threadRoot }))
    expect([texts(room), texts(thread)]).toEqual([['@ann top'], ['@ann reply']])
    await advance(120_000)
    await reconnect()
    expect([thread.root?.text, ...texts(thread)]).toEqual(['root', 'earlier', '@ann reply'])
  })

  it('shows the first message of a cached thread, however old', async () => {
    const root = server.post('C2', 'U2', 'root')
    server.post('C2', 'U2', 'reply', root.message_id)
    fill('C2', 120)
    await settled((await visit()).ws.thread('C2', root.message_id))
    server.amend.edit(root, 'edited')
    const thread = await settled((await restart(fault)).thread('C2', root.message_id))
    expect([thread.root?.text, ...texts(thread)]).toEqual(['edited', 'reply'])
  })
})

it('opens a channel although the linked message does not exist', async () => {
  const root = server.post('C2', 'U2', 'root')
  const room = (await visit()).ws.open('C2')
  await expect(settled(room.reveal('M404'))).rejects.toThrow('not found')
  expect([texts(room), room.problem]).toEqual([[root.text], undefined])
})

describe('the cache', () => {
  it('keeps a direct message that overtakes the event that opens its conversation', async () => {
    server.direct('D1', ['U1', 'U2'])
    await visit()
    const sockets = [...server.sockets]
    server.sockets.clear()
    const message = server.post('D1', 'U2', 'early')
    const channel = server.setClosed('D1', 'U1', false)
    for (const socket of sockets) {
      socket.emit({ type: 'message', channel_id: 'D1', rev: 2, message })
      socket.emit({ type: 'channel', event: 'gained', channel_id: 'D1', urev: server.account('U1').urev, channel })
    }
    expect(texts(await settled((await restart()).open('D1')))).toEqual(['early'])
  })

  it('keeps listed mentions, and the edited text of one that many messages have followed', async () => {
    server.post('C1', 'U2', '@ann listed')
    await mentions((await visit()).ws)
    const m = server.post('C2', 'U2', '@ann before')
    fill('C2', 150)
    server.amend.edit(m, '@ann after')
    expect(await mentions(await restart())).toEqual(['@ann after', '@ann listed'])
  })

  it('keeps at most 100 mentions', async () => {
    await visit()
    for (let n = 0; n < 120; n++) server.post('C2', 'U2', `@ann ${n}`)
    expect(await mentions(await restart())).toHaveLength(100)
  })

  it('ignores other messages of unopened channels', async () => {
    await visit()
    await settled(server.post('C2', 'U2', 'small talk'))
    expect(await browser.stored()).not.toContain('small talk')
  })

  describe.each(['open', 'closed'])('loses a text if, while the app is %s,', (state) => {
    it.each<[string, (m: WireMessage) => unknown]>([
      ['it is edited', (m) => server.amend.edit(m, 'other')],
      ['it is deleted', (m) => server.amend.delete(m)],
      ['it is deleted after too many changes to replay', (m) => [fill(m.channel_id, 501), server.amend.delete(m)]],
      ['it expires', (m) => server.expire(m.channel_id, Date.now())],
      ['the user loses access', (m) => server.leave(m.channel_id, 'U1')],
      ['the session is revoked', () => server.signOut('S-U1')],
    ])('%s', async (_, remove) => {
      const { app, ws } = await visit()
      server.direct('D1', ['U1', 'U2'])
      const root = server.post('C2', 'U2', '@ann secret 1')
      const all = [root, server.post('C2', 'U2', '@ann secret 2', root.message_id), server.post('D1', 'U2', 'secret 3')]
      await settled(ws.thread('C2', root.message_id))
      for (const m of all) expect(await browser.stored()).toContain(m.text)
      if (state === 'closed') app.close()
      all.forEach(remove)
      if (state === 'closed') await browser.open()
      await advance(5_000)
      expect(await browser.stored()).not.toContain('secret')
    })
  })
})
