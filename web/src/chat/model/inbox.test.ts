import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { language } from '../../ui/language.svelte'
import { display } from './testing/display.svelte'
import { message, network, server, settled, useWorkspace, visit } from './testing/fixture'
import { advance } from './testing/page'

useWorkspace()

it('tells the server the browser’s language without making it the user’s choice', async () => {
  const current = vi.spyOn(language, 'current', 'get').mockReturnValue('de')
  onTestFinished(() => current.mockRestore())
  const { ws } = await visit()
  const stored = await settled(ws.api.get<{ preferences: object }>('/api/v1/inbox'))
  expect(stored.preferences).toEqual({ browserLanguage: 'de' })
})

describe('a thread', () => {
  it('keeps a mention under an old message unread until the reply is read', async () => {
    const root = server.post('C1', 'U2', 'old')
    for (let i = 0; i < 80; i++) server.post('C1', 'U1', 'filler')
    const { ws, room } = await visit()
    const view = display(() => ws.mentionList.items.map((e) => [e.message.text, e.unread]))
    const reply = server.post('C1', 'U2', '@ann ping', root.message_id)
    const unrelated = await settled(server.post('C1', 'U2', 'lunch?'))
    await settled(room.markRead(unrelated.message_id))
    expect([ws.unread, ws.mentions, view.value]).toEqual([0, 1, [['@ann ping', true]]])
    expect((await settled(ws.jump('C1', { messageId: reply.message_id }))).thread?.rootId).toBe(root.message_id)
    const thread = await settled(ws.thread('C1', root.message_id))
    expect(thread.firstUnread).toBe(reply.message_id)
    await settled(thread.markRead(reply.message_id))
    expect([ws.mentions, ws.unreadMentions, view.value]).toEqual([0, 0, [['@ann ping', false]]])
  })

  it('counts replies while its channel is not open, until the user unfollows it', async () => {
    const root = server.post('C1', 'U1', 'question')
    const { ws } = await visit('C2')
    const view = display(() => [ws.unreadThreads, ...ws.threadList.items.map((e) => e.message.newReplies)])
    await settled(['a', 'b'].map((text) => server.post('C1', 'U2', text, root.message_id)))
    expect(view.value).toEqual([1, 2])
    await settled(ws.threadList.items[0]?.message.follow(false))
    await settled(server.post('C1', 'U2', 'c', root.message_id))
    expect(view.value).toEqual([0])
  })

  it.each([3, 60])(
    'is listed before %i newer ones while it is unread, and stays there when it is read',
    async (count) => {
      const root = server.post('C1', 'U1', 'old')
      const reply = server.post('C1', 'U2', 'answer', root.message_id)
      for (let n = 1; n <= count; n++) server.post('C1', 'U1', 'done', server.post('C1', 'U1', `new ${n}`).message_id)
      const { ws } = await visit('C2')
      const list = () => display(() => ws.threadList.items.slice(0, 2).map((e) => e.message.text))
      const view = await settled(list())
      expect(view.value).toEqual(['old', `new ${count}`])
      const thread = await settled(ws.thread('C1', root.message_id))
      await settled(thread.markRead(reply.message_id))
      expect([ws.unreadThreads, view.value]).toEqual([0, ['old', `new ${count}`]])
      await settled(view.remove())
      expect((await settled(list())).value).toEqual([`new ${count}`, `new ${count - 1}`])
    },
  )

  it('can be marked unread right after it was read', async () => {
    const root = server.post('C1', 'U1', 'question')
    const reply = server.post('C1', 'U2', 'answer', root.message_id)
    const { ws } = await visit()
    const thread = await settled(ws.thread('C1', root.message_id))
    thread.markRead(reply.message_id)
    await settled(message(thread, 'answer').markUnread())
    await settled(thread.markRead(reply.message_id))
    expect(ws.unreadThreads).toBe(1)
  })
})

it('marks mentions as read without opening their conversation, also across a disconnect', async () => {
  const root = server.post('C1', 'U2', '@ann first')
  server.post('C1', 'U2', '@ann second')
  server.post('C1', 'U2', '@ann reply', root.message_id)
  const { ws } = await visit('C2')
  const view = await settled(display(() => ws.mentionList.items.filter((e) => e.unread).map((e) => e.message.text)))
  const markRead = (text: string) =>
    settled(ws.mentionList.items.find((e) => e.message.text === text)?.message.markRead())
  await markRead('@ann reply')
  expect([ws.unreadMentions, ws.unreadThreads]).toEqual([2, 0])
  server.cut()
  await markRead('@ann first')
  expect([ws.unreadMentions, view.value]).toEqual([1, ['@ann second']])
})

it('counts the mentions in muted conversations everywhere, and their other messages nowhere', async () => {
  server.direct('D1', ['U1', 'U2'])
  const { ws } = await visit('C2')
  for (const id of ['C1', 'D1']) {
    await settled(server.post(id, 'U2', 'hello'))
    await settled(ws.mute(id, true))
  }
  const counts = () => [
    ws.unread,
    ws.mentions,
    ws.unreadMentions,
    ws.channel('C1')?.mentions,
    ws.channel('D1')?.mentions,
  ]
  expect(counts()).toEqual([0, 0, 0, 0, 0])
  await settled(['C1', 'D1'].map((id) => server.post(id, 'U2', '@ann ping')))
  expect(counts()).toEqual([0, 2, 2, 1, 1])
})

it('keeps a channel that was marked unread so in all tabs until it is reopened', async () => {
  for (const text of ['a', 'b', 'c']) server.post('C1', 'U2', text)
  const [one, two] = [await visit(), await visit()]
  const [b, c] = [message(one.room, 'b'), message(one.room, 'c')]
  one.room.markRead(c.id)
  await settled(b.markUnread())
  for (const { ws, room } of [one, two]) {
    await settled(room.markRead(c.id))
    expect([ws.unread, room.firstUnread]).toEqual([2, b.id])
  }
  await settled(two.ws.open('C1').markRead(c.id))
  expect(one.ws.unread).toBe(0)
})

describe('mutes and preferences', () => {
  it('reach other sessions and are available offline', async () => {
    const [one, two] = [await visit(), await visit()]
    await settled(Promise.all([one.ws.mute('C1', true), one.ws.account.setPreferences({ enterSends: false })]))
    network().down = true
    for (const { ws } of [two, await visit()])
      expect([ws.channel('C1')?.muted, ws.account.preferences.enterSends]).toEqual([true, false])
  })

  it('are not reverted by a slow response', async () => {
    const [one, two] = [await visit(), await visit()]
    network().responseMs = 500
    void one.ws.mute('C1', true)
    await advance(100)
    await settled(two.ws.mute('C1', false))
    expect(one.ws.channel('C1')?.muted).toBe(false)
  })

  it('from an earlier client are uploaded once, without replacing those on the server', async () => {
    const { app, ws } = await visit()
    await settled(app.close())
    await ws.store.transact([['channels', 'C1']], ([row]) => ({
      put: row && [['channels', Object.assign(row, { muted: true })]],
    }))
    localStorage.setItem('parley.preferences', '{"enterSends":false,"notices":"none"}')
    const account = server.account('U1')
    account.preferences.notices = 'mentions'
    await settled((await visit()).app.close())
    expect([[...account.muted], account.preferences]).toEqual([['C1'], { enterSends: false, notices: 'mentions' }])
    account.muted.clear()
    expect((await visit()).ws.channel('C1')?.muted).toBe(false)
  })
})

it('pauses notifications during a snooze and keeps the schedule', async () => {
  const schedule = { days: [1], start: '22:00', end: '08:00' }
  server.account('U1').dnd.schedule = schedule
  const { ws } = await visit()
  const notices: string[] = []
  ws.onNotice((n) => notices.push(n.message.text))
  await settled(ws.account.snooze(Date.now() + 60_000))
  await settled(server.post('C1', 'U2', '@ann during'))
  await settled(ws.account.snooze(0))
  await settled(server.post('C1', 'U2', '@ann after'))
  expect([notices, ws.account.dnd.schedule]).toEqual([['@ann after'], schedule])
})
