import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { Browser, first, advance } from './testing/page'
import { Server } from './testing/server'
import type { Timeline } from './types'

let server: Server
let browser: Browser

beforeEach(() => {
  vi.useFakeTimers({ now: new Date('2026-03-02T09:00:00Z') })
  localStorage.clear()
  sessionStorage.clear()
  server = new Server()
  server.user('U1', 'ann', 'Ann')
  server.user('U2', 'bob', 'Bob')
  server.user('U3', 'bob-2', 'Bob')
  server.channel('C1', 'general', ['U1', 'U2'])
  server.channel('C2', 'random', ['U1', 'U2'])
  server.signIn('U1')
  browser = new Browser(server)
})

afterEach(() => {
  browser.close()
  vi.useRealTimers()
})

const texts = (t: Timeline) => t.items.map((m) => m.text)
const fill = (channel: string, n: number, by = 'U2') =>
  Array.from({ length: n }, (_, i) => server.post(channel, by, `m${i + 1}`))

describe('a channel', () => {
  it('shows its newest messages and loads older ones on demand', async () => {
    fill('C1', 120)
    const ws = first(await browser.open())
    const room = ws.open('C1')
    await advance(50)
    expect(ws.channels.map((c) => c.name)).toEqual(['general', 'random'])
    expect(room.items.at(-1)?.text).toBe('m120')
    while (!room.atStart) {
      void room.older()
      await advance(50)
    }
    expect(texts(room)).toEqual(Array.from({ length: 120 }, (_, i) => `m${i + 1}`))
  })

  it('keeps a bounded window of messages in memory while the user scrolls', async () => {
    fill('C1', 2_000)
    const ws = first(await browser.open())
    const room = (await jump(ws.jump('C1', { messageId: server.rooms.get('C1')?.messages[1_900]?.message_id ?? '' })))
      .room
    for (let i = 0; i < 30; i++) {
      void room.older()
      await advance(50)
      expect(room.items.length).toBeLessThanOrEqual(300)
    }
    expect(room.atEnd).toBe(false)
    void room.toEnd()
    await advance(50)
    expect(room.items.at(-1)?.text).toBe('m2000')
  })

  it('opens at the first unread message, however old, and does not mark it read automatically', async () => {
    const all = fill('C1', 400)
    server.rooms.get('C1')?.read.set('U1', all[99]?.message_id ?? '')
    const ws = first(await browser.open())
    expect(ws.channel('C1')?.unread).toBe(300)
    const room = ws.open('C1')
    await advance(100)
    expect(room.firstUnread).toBe(all[100]?.message_id)
    expect(room.items.some((m) => m.id === room.firstUnread)).toBe(true)
    await advance(60_000)
    expect(server.state('C1', 'U1').unread_count).toBe(300)
  })

  it('opens at the scroll position from before a reload, and deletes it on sign-out', async () => {
    const all = fill('C1', 400)
    const position = { messageId: all[199]?.message_id ?? '', offset: -7 }
    const before = await browser.open()
    first(before).open('C1').position = position
    dispatchEvent(new Event('pagehide'))
    before.close()
    const app = await browser.open()
    const room = first(app).open('C1')
    await advance(100)
    expect([room.position, texts(room).includes('m200')]).toEqual([position, true])
    await Promise.all([app.signOut(first(app).id), advance(1_000)])
    expect(JSON.stringify({ ...sessionStorage })).not.toContain(position.messageId)
  })

  it('opens at the first message since the user joined if there is no read position', async () => {
    const all = fill('C1', 150)
    const ws = first(await browser.open())
    const room = ws.open('C1')
    await advance(100)
    expect(room.firstUnread).toBe(all[0]?.message_id)
    expect(room.items.some((m) => m.id === room.firstUnread)).toBe(true)
  })

  it.each([
    ['all of many messages', 0],
    ['many messages', 130],
  ])('opens at the first unread message if %s are new', async (_, read) => {
    const all = fill('C1', 700)
    server.rooms.get('C1')?.joined.set('U1', read)
    const ws = first(await browser.open())
    expect(ws.channel('C1')?.unread).toBe(700 - read)
    const room = ws.open('C1')
    await advance(200)
    expect(room.firstUnread).toBe(all[read]?.message_id)
    expect(room.items.some((m) => m.id === room.firstUnread)).toBe(true)
    void room.toEnd()
    await advance(100)
    expect([room.items.at(-1)?.text, ws.channel('C1')?.unread]).toEqual(['m700', 700 - read])
  })

  it('reopens at the first unread message after unread messages overflow the window', async () => {
    const all = fill('C1', 10)
    const ws = first(await browser.open())
    ws.open('C1')
    await advance(1_000)
    ws.open('C2')
    await advance(1_000)
    fill('C1', 400)
    await advance(1_000)
    const room = ws.open('C1')
    await advance(1_000)
    expect(room.firstUnread).toBe(all[0]?.message_id)
    expect(room.items.some((m) => m.id === room.firstUnread)).toBe(true)
  })

  it('shows messages received while another channel was open, starting at the first unread one', async () => {
    fill('C1', 3)
    const ws = first(await browser.open())
    let room = ws.open('C1')
    await advance(1_000)
    room.markRead(room.items.at(-1)?.id ?? '')
    ws.open('C2')
    await advance(1_000)
    const all = fill('C1', 120)
    await advance(1_000)
    expect(ws.channel('C1')?.unread).toBe(120)
    room = ws.open('C1')
    // The messages are available synchronously.
    expect([room.items.length, room.firstUnread]).toEqual([123, all[0]?.message_id])
    await advance(1_000)
    expect([room.items.length, room.firstUnread]).toEqual([123, all[0]?.message_id])
  })

  it('keeps the messages being read in the window while other users post', async () => {
    fill('C1', 350)
    const ws = first(await browser.open())
    const room = ws.open('C1')
    await advance(50)
    room.atBottom = false
    for (let i = 0; i < 6; i++) {
      void room.older()
      await advance(50)
    }
    const read = room.items[10]?.key
    fill('C1', 200)
    await advance(50)
    expect(room.items.some((m) => m.key === read)).toBe(true)
  })

  it('opens at a search result with its surrounding messages', async () => {
    const all = fill('C1', 500)
    const ws = first(await browser.open())
    const found = await jump(ws.search('m250'))
    const hit = found.items[0]
    expect(hit?.body).toEqual([{ type: 'paragraph', content: [{ type: 'text', text: 'm250', hit: true }] }])
    const landing = await jump(ws.jump('C1', { messageId: hit?.message.id ?? '' }))
    const shown = texts(landing.room)
    expect(landing.messageId).toBe(all[249]?.message_id)
    expect(shown).toContain('m230')
    expect(shown).toContain('m270')
  })

  it('opens at a given date', async () => {
    fill('C1', 60)
    vi.setSystemTime(new Date(2026, 2, 5, 10))
    const later = fill('C1', 60)
    const ws = first(await browser.open())
    const landing = await jump(ws.jump('C1', { date: '2026-03-04' }))
    expect(landing.messageId).toBe(later[0]?.message_id)
  })
})

describe('a post', () => {
  it('appears immediately as sending, then as sent, with the same key', async () => {
    const ws = first(await browser.open())
    const room = ws.open('C1')
    await advance(50)
    room.post('hello')
    expect(room.items.map((m) => [m.text, m.state])).toEqual([['hello', 'sending']])
    const key = room.items[0]?.key
    await advance(50)
    expect(room.items.map((m) => [m.key, m.state, m.id !== ''])).toEqual([[key, 'sent', true]])
    expect(ws.unsent).toEqual([])
  })

  it('is not duplicated when it is retried after a lost response', async () => {
    const ws = first(await browser.open())
    const room = ws.open('C1')
    await advance(50)
    server.dropsAcks = true
    room.post('once')
    await advance(300)
    server.dropsAcks = false
    await advance(20_000)
    expect(texts(room)).toEqual(['once'])
    expect(room.items[0]?.state).toBe('sent')
    expect(server.rooms.get('C1')?.messages.map((m) => m.text)).toEqual(['once'])
  })

  it('is queued while offline, survives a reload, and is sent in order', async () => {
    const app = await browser.open()
    const room = first(app).open('C1')
    await advance(50)
    for (const e of server.edges) server.network(e).down = true
    server.cut()
    for (const text of ['one', 'two', 'three']) room.post(text)
    await advance(5_000)
    expect(first(app).status).toBe('reconnecting')
    expect(room.items.map((m) => m.state)).toEqual(['sending', 'sending', 'sending'])
    app.close()
    const again = first(await browser.open())
    const same = again.open('C1')
    await advance(50)
    expect(texts(same)).toEqual(['one', 'two', 'three'])
    for (const e of server.edges) server.network(e).down = false
    await advance(10_000)
    expect(server.rooms.get('C1')?.messages.map((m) => m.text)).toEqual(['one', 'two', 'three'])
    expect(same.items.map((m) => m.state)).toEqual(['sent', 'sent', 'sent'])
  })

  it('is queued during an outage whose reason is shown, and sent afterwards', async () => {
    const ws = first(await browser.open())
    const room = ws.open('C1')
    await advance(50)
    server.outage = 'the workspace is unavailable because of a storage failure'
    server.cut()
    room.post('later')
    await advance(10_000)
    expect([ws.status, ws.outage]).toEqual([
      'reconnecting',
      'The workspace is unavailable because of a storage failure',
    ])
    server.outage = ''
    await advance(20_000)
    expect([ws.status, ws.outage]).toEqual(['online', ''])
    expect(server.rooms.get('C1')?.messages.map((m) => m.text)).toEqual(['later'])
  })

  it('shows the reason when rejected, and can be retried or discarded', async () => {
    const ws = first(await browser.open())
    const room = ws.open('C1')
    await advance(50)
    server.rejectWith = 'it is too long'
    room.post('a')
    room.post('b')
    await advance(100)
    expect(room.items.map((m) => [m.state, m.problem])).toEqual([
      ['failed', 'It is too long'],
      ['failed', 'It is too long'],
    ])
    server.rejectWith = ''
    room.items[1]?.retry()
    await advance(100)
    room.items.find((m) => m.state === 'failed')?.discard()
    await advance(100)
    expect(room.items.map((m) => [m.text, m.state])).toEqual([['b', 'sent']])
  })

  it('appears in other tabs and is sent only once', async () => {
    const one = first(await browser.open())
    const two = first(await browser.open())
    const rooms = [one.open('C1'), two.open('C1')]
    await advance(50)
    for (let i = 0; i < 5; i++) rooms[i % 2]?.post(`p${i}`)
    await advance(1_000)
    for (const r of rooms) expect([...texts(r)].sort()).toEqual(['p0', 'p1', 'p2', 'p3', 'p4'])
    expect(server.rooms.get('C1')?.messages.length).toBe(5)
    expect(one.unsent.length + two.unsent.length).toBe(0)
  })
})

describe('the connection', () => {
  it('fails over to the next edge without showing an error', async () => {
    const ws = first(await browser.open())
    const room = ws.open('C1')
    await advance(1_000)
    const edge = [...server.sockets][0]?.edge ?? ''
    server.network(edge).down = true
    server.cut(edge)
    server.post('C1', 'U2', 'while nobody listened')
    room.post('mine')
    const seen = new Set([ws.status])
    for (let i = 0; i < 50; i++) {
      await advance(100)
      seen.add(ws.status)
    }
    expect([...seen]).toEqual(['online'])
    expect([...server.sockets].map((s) => s.edge)).not.toContain(edge)
    expect(texts(room)).toEqual(['while nobody listened', 'mine'])
  })

  it('fails over from an unresponsive edge', async () => {
    server.network('http://edge-1').hangs = false
    const ws = first(await browser.open())
    ws.open('C1')
    await advance(1_000)
    for (const s of server.sockets) s.dead = true
    server.network('http://edge-1').hangs = true
    await advance(40_000)
    server.post('C1', 'U2', 'there?')
    await advance(50)
    expect(texts(ws.open('C1'))).toEqual(['there?'])
    expect([...server.sockets].filter((s) => !s.dead).map((s) => s.edge)).toEqual(['http://edge-2'])
  })

  it('reports an outage after 3 s, and then the recovery', async () => {
    const ws = first(await browser.open())
    for (const e of server.edges) server.network(e).down = true
    server.cut()
    await advance(2_900)
    expect(ws.status).toBe('online')
    await advance(200)
    expect(ws.status).toBe('reconnecting')
    for (const e of server.edges) server.network(e).down = false
    await advance(6_000)
    expect(ws.status).toBe('online')
  })

  it('catches up within 2 s after an overnight sleep, without a reload', async () => {
    const ws = first(await browser.open())
    const room = ws.open('C1')
    await advance(100)
    for (const s of server.sockets) s.dead = true
    // During system sleep the clock advances but timers do not fire.
    vi.setSystemTime(Date.now() + 9 * 3_600_000)
    fill('C1', 20)
    fill('C2', 700)
    window.dispatchEvent(new Event('online'))
    await advance(2_000)
    expect(room.items.length).toBe(20)
    expect(ws.channel('C1')?.unread).toBe(20)
    expect(ws.channel('C2')?.unread).toBe(700)
  })

  it('closes when the user is signed out, and cached messages stay readable', async () => {
    fill('C1', 3)
    const ws = first(await browser.open())
    const room = ws.open('C1')
    await advance(50)
    server.signOut('S-U1')
    await advance(100)
    expect(ws.status).toBe('signedout')
    expect(texts(room)).toEqual(['m1', 'm2', 'm3'])
    await advance(60_000)
    expect(server.sockets.size).toBe(0)
  })
})

describe('unread state', () => {
  it('counts incoming messages and clears on all devices when they are read', async () => {
    const ws = first(await browser.open())
    const other = first(await new Browser(server, 'http://edge-2').open())
    fill('C1', 3)
    server.post('C1', 'U2', 'and @ann')
    await advance(50)
    expect([ws.unread, ws.mentions, other.unread]).toEqual([4, 1, 4])
    const room = ws.open('C1')
    await advance(50)
    room.markRead(room.items.at(-2)?.id ?? '')
    expect(ws.channel('C1')?.unread).toBe(1)
    room.markRead(room.items.at(-1)?.id ?? '')
    expect([ws.unread, ws.mentions]).toEqual([0, 0])
    await advance(1_050) // the second mark waits for the interval
    expect([ws.unread, other.unread, other.mentions]).toEqual([0, 0, 0])
  })

  it('preserves offline reads across a reload', async () => {
    fill('C1', 5)
    const app = await browser.open()
    const room = first(app).open('C1')
    await advance(1_000)
    for (const e of server.edges) server.network(e).down = true
    server.cut()
    room.markRead(room.items.at(-1)?.id ?? '')
    await advance(1_000)
    app.close()
    await advance(10)
    for (const e of server.edges) server.network(e).down = false
    const ws = first(await browser.open())
    await advance(1_000)
    expect(ws.channel('C1')?.unread).toBe(0)
    expect(server.state('C1', 'U1').unread_count).toBe(0)
  })

  it('includes mentions in replies even if all channel messages are read', async () => {
    const root = server.post('C1', 'U1', 'who has time?')
    const ws = first(await browser.open())
    ws.open('C1')
    await advance(1_000)
    server.post('C1', 'U2', '@ann, I do', root.message_id)
    await advance(50)
    expect([ws.unread, ws.mentions]).toEqual([0, 1])
    const thread = ws.thread('C1', root.message_id)
    await advance(50)
    thread.markRead(thread.items.at(-1)?.id ?? '')
    expect(ws.mentions).toBe(0)
  })

  it('positions a channel that was opened before its read position loaded', async () => {
    const all = fill('C1', 80)
    server.rooms.get('C1')?.read.set('U1', all[9]?.message_id ?? '')
    server.network('http://edge-1').ms = 100
    const app = await browser.open()
    while (!app.workspaces[0]) await advance(10)
    const room = first(app).open('C1')
    await advance(2_000)
    expect(room.firstUnread).toBe(all[10]?.message_id)
  })

  it('is available as soon as messages are loaded', async () => {
    const all = fill('C1', 400)
    server.rooms.get('C1')?.read.set('U1', all[99]?.message_id ?? '')
    const ws = first(await browser.open())
    await advance(1_000)
    const room = ws.open('C1')
    for (let n = 0; n < 10_000 && room.items.length === 0; n++) {
      await Promise.resolve()
      if (n % 50 === 0) vi.advanceTimersByTime(1)
    }
    expect(room.firstUnread).toBe(all[100]?.message_id)
  })

  it('clears when a thread is read and stays cleared after a restart', async () => {
    const root = server.post('C1', 'U1', 'who has time?')
    const app = await browser.open()
    const room = first(app).open('C1')
    await advance(100)
    const notices: string[] = []
    first(app).onNotice((n) => notices.push(`${n.kind}: ${n.message.text}`))
    server.post('C1', 'U2', 'I do', root.message_id)
    server.post('C1', 'U2', 'tomorrow', root.message_id)
    await advance(50)
    expect(notices).toEqual(['reply: I do', 'reply: tomorrow'])
    expect(room.items[0]).toMatchObject({ replyCount: 2, newReplies: 2 })
    const thread = first(app).thread('C1', root.message_id)
    await advance(50)
    expect(texts(thread)).toEqual(['I do', 'tomorrow'])
    thread.markRead(thread.items.at(-1)?.id ?? '')
    expect(room.items[0]?.newReplies).toBe(0)
    await advance(1_000)
    app.close()
    const again = first(await browser.open()).open('C1')
    await advance(100)
    expect(again.items[0]).toMatchObject({ replyCount: 2, newReplies: 0 })
  })
})

describe('a reload', () => {
  it('restores channels, messages and drafts while offline', async () => {
    fill('C1', 29)
    server.post('C1', 'U3', 'I am the other Bob')
    const app = await browser.open()
    const room = first(app).open('C1')
    await advance(50)
    room.draft = 'not done y'
    room.draft = 'not done yet'
    await advance(1_000)
    app.close()
    for (const e of server.edges) server.network(e).down = true
    const ws = first(await browser.open())
    expect(ws.channels.map((c) => [c.name, c.hasDraft])).toEqual([
      ['general', true],
      ['random', false],
    ])
    const same = ws.open('C1')
    expect(same.draft).toBe('not done yet')
    await advance(1_000)
    expect(same.items.length).toBe(30)
    expect([same.items[0], same.items[29]].map((m) => m?.author.label)).toEqual(['Bob', 'Bob (bob-2)'])
  })

  it('resumes from cached messages without refetching them', async () => {
    fill('C1', 30)
    const app = await browser.open()
    first(app).open('C1')
    await advance(1_000)
    app.close()
    await advance(10)
    server.post('C1', 'U2', 'meanwhile')
    server.requests.length = 0
    const room = first(await browser.open()).open('C1')
    await advance(1_000)
    expect(room.items.length).toBe(31)
    expect(server.requests.filter((a) => a.includes('/messages'))).toEqual([])
  })

  it('leaves no gap when more messages were missed than the server replays', async () => {
    fill('C1', 30)
    const app = await browser.open()
    first(app).open('C1')
    await advance(1_000)
    app.close()
    await advance(10)
    fill('C1', 800)
    const ws = first(await browser.open())
    const room = ws.open('C1')
    await advance(1_000)
    void room.toEnd()
    await advance(100)
    expect(room.items.at(-1)?.text).toBe('m800')
    const all = server.rooms.get('C1')?.messages.map((m) => m.message_id) ?? []
    const from = all.indexOf(room.items[0]?.id ?? '')
    expect(room.items.map((m) => m.id)).toEqual(all.slice(from))
  })
})

describe('users', () => {
  it('are fetched in batches and only when displayed', async () => {
    for (let i = 10; i < 40; i++) {
      server.user(`U${i}`, `p${i}`)
      server.post('C1', `U${i}`, 'hi')
    }
    const ws = first(await browser.open())
    const room = ws.open('C1')
    await advance(100)
    expect(room.items[0]?.author.label).toBe('p10')
    expect(server.requests.filter((a) => a.includes('/users?')).length).toBeLessThan(4)
    const found = await jump(ws.find('p3'))
    expect(found.users.map((p) => p.name)).toContain('p35')
  })

  it('are shown as typing until they stop', async () => {
    const ws = first(await browser.open())
    server.signIn('U2')
    const other = new Browser(server)
    const bobs = (await other.open()).workspaces.find((w) => w.me.id === 'U2')
    const room = ws.open('C1')
    const bob = bobs?.open('C1')
    await advance(50)
    bob?.typing()
    bob?.typing()
    await advance(50)
    expect(room.typists.map((p) => p.name)).toEqual(['bob'])
    await advance(5_000)
    expect(room.typists).toEqual([])
    other.close()
  })
})

/** Advances the fake timers and returns the result of the promise. */
async function jump<R>(answer: Promise<R>): Promise<R> {
  await advance(300)
  return answer
}
