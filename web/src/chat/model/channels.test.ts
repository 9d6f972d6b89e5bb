import { describe, expect, it } from 'vitest'
import { display } from './testing/display.svelte'
import { browser, network, server, settled, texts, useWorkspace, visit } from './testing/fixture'
import { advance, first } from './testing/page'

useWorkspace()

describe('removal from a private channel', () => {
  it.each(['connected', 'disconnected'])('erases its messages and replies if it happens while %s', async (state) => {
    const root = server.post('C2', 'U2', 'secret root')
    server.post('C2', 'U2', 'secret for @ann', root.message_id)
    const { app, ws, room } = await visit('C2')
    const thread = ws.thread('C2', root.message_id)
    const hits = (await settled(ws.search('secret'))).items
    expect(await browser.stored()).toContain('secret for')
    if (state === 'disconnected') server.cut()
    await settled(server.leave('C2', 'U1'))
    expect([room.channel.noAccess, room.items, thread.items, thread.root, ws.unreadThreads]).toEqual([
      true,
      [],
      [],
      undefined,
      0,
    ])
    expect(hits.map((h) => h.message.text)).toEqual(['', ''])
    expect(await browser.stored()).not.toMatch(/secret|plans/)
    app.close()
    const again = await visit('C2')
    expect(again.ws.channel('C2')?.noAccess).toBe(true)
    await settled(server.join('C2', 'U1'))
    expect(texts(again.room)).toEqual(['secret root'])
  })

  it('discards a page that is in flight', async () => {
    server.post('C2', 'U2', 'secret')
    const ws = first(await browser.open())
    network().responseMs = 200
    const room = ws.open('C2')
    await advance(100)
    await settled(server.leave('C2', 'U1'))
    expect(room.sent).toEqual([])
    expect(await browser.stored()).not.toContain('secret')
  })
})

it.each(['before', 'after'])('erases a public channel if the user becomes a guest %s losing it', async (order) => {
  server.post('C1', 'U2', 'for members')
  const { ws, room } = await visit()
  const user = { id: 'U1', name: 'ann', display_name: 'Ann', guest: true, profile_version: 1 }
  const steps = [() => server.emit('U1', { type: 'user_updated', user }), () => server.leave('C1', 'U1')]
  for (const step of order === 'before' ? steps : steps.toReversed()) await settled(step())
  expect([room.channel.noAccess, room.items, ws.channel('C2')?.noAccess]).toEqual([true, [], false])
  expect(await browser.stored()).not.toContain('for members')
})

it('dismisses a channel notice in all windows', async () => {
  server.account('U1').channelNotices = [{ id: 'N1', kind: 'added', channel_id: 'C2', channel_name: 'plans', by: 'U2' }]
  const [one, two] = [(await visit()).ws.channelNotices, (await visit()).ws.channelNotices]
  expect(two.added('C2')).toBeDefined()
  await settled(one.dismiss(one.items))
  expect(two.added('C2')).toBeUndefined()
})

describe('a direct conversation', () => {
  it('appears with its first message, notifies, and stays readable after it is closed', async () => {
    server.direct('D1', ['U1', 'U2', 'U3'])
    const { ws } = await visit()
    const view = display(() => ws.directs.map((c) => [c.name, c.mentions]))
    const notices: string[] = []
    ws.onNotice((n) => notices.push(n.kind))
    await settled(server.post('D1', 'U2', 'hi'))
    expect([view.value, notices, ws.channels.length]).toEqual([[['Bob, Bea', 1]], ['direct'], 2])
    await settled(ws.closeDirect('D1'))
    expect(view.value).toEqual([])
    expect(texts(await settled(ws.open('D1')))).toEqual(['hi'])
    expect(view.value).toEqual([['Bob, Bea', 0]])
  })

  it('is read-only while all the other users are deactivated', async () => {
    server.direct('D1', ['U1', 'U2'])
    server.direct('D2', ['U1', 'U2', 'U3'])
    const { ws } = await visit()
    const channels = [(await settled(ws.open('D1'))).channel, (await settled(ws.open('D2'))).channel]
    const view = await settled(display(() => channels.map((c) => c.name && c.canPost)))
    const setInactive = (inactive: boolean, profile_version: number) => {
      server.users.set('U2', { id: 'U2', name: 'bob', display_name: 'Bob', inactive, profile_version })
      return settled(server.cut())
    }
    await setInactive(true, 1)
    expect(view.value).toEqual([false, true])
    expect(channels[0]).toMatchObject({ deactivated: true, canReply: false })
    await setInactive(false, 2)
    expect(view.value).toEqual([true, true])
  })

  it('is listed while it is unread, even if the server has closed it', async () => {
    server.direct('D1', ['U1', 'U2'])
    server.post('D1', 'U2', 'hi')
    server.setClosed('D1', 'U1', true)
    expect((await visit()).ws.directs).toMatchObject([{ id: 'D1', unread: 1 }])
  })
})

it('applies channel settings that race with a list response', async () => {
  const { ws, room } = await visit()
  const settings = { name: 'news', topic: '', archived: false, default: false, announcement: true, posters: ['U2'] }
  network().responseMs = 300
  void ws.browse()
  await advance(100)
  await settled(server.append('C1', { type: 'channel', event: 'updated', channel_id: 'C1', rev: 0, settings }))
  expect(room.channel).toMatchObject({ name: 'news', canPost: false, canReply: true, editable: [] })
})

describe('a post', () => {
  it('reports the mentioned users who are not members', async () => {
    const { ws, room } = await visit()
    await settled(room.post('@bob, @Bea and @nobody: please review'))
    expect(room.nonMembers.map((u) => u.name)).toEqual(['bea'])
    await settled(ws.invite('C1', ['U3']))
    expect(room.nonMembers).toEqual([])
  })

  it('links public channels that the author has not joined', async () => {
    server.channel('C3', 'f#', ['U2'])
    server.channel('C4', 'hidden', ['U2'], true)
    const { room } = await visit()
    await settled(room.post('ask in #f#, not #hidden'))
    expect(texts(room)).toEqual(['ask in <#C3|f#>, not #hidden'])
  })
})

it('follows the offline and online events while the socket stays open', async () => {
  const { ws } = await visit()
  for (const status of ['offline', 'online']) {
    window.dispatchEvent(new Event(status))
    expect(ws.status).toBe(status)
  }
})
