import { describe, expect, it, vi } from 'vitest'
import { browser, message, network, server, settled, texts, useWorkspace, visit } from './testing/fixture'
import { advance, first } from './testing/page'
import { Socket } from './testing/socket'

useWorkspace()

/** Returns the logged requests that match a pattern, without the API's prefix. */
function requests(pattern = /./): string[] {
  return server.requests.map((r) => r.replace('/api/v1', '')).filter((r) => pattern.test(r))
}

describe('the first load', () => {
  it('takes the counts and the inbox from the stream, and requests the first page once', async () => {
    server.post('C1', 'U2', 'hello')
    server.account('U1').muted.add('C2')
    network().ms = 20
    const app = await browser.open()
    const room = await settled(first(app).open('C1'))
    expect(texts(room)).toEqual(['hello'])
    expect([room.channel.unread, first(app).channel('C2')?.muted]).toEqual([1, true])
    expect(requests(/closed=false|inbox/)).toEqual([])
    expect(requests(/messages/)).toHaveLength(1)
  })

  it('waits longer for the counts once the stream has connected', async () => {
    network().ms = 120
    const app = await browser.open()
    await advance(2_000)
    expect(first(app).channel('C1')?.hasReadState).toBe(true)
    expect(requests(/closed=false|inbox/)).toEqual([])
  })

  it('requests the counts and the inbox if the stream does not deliver them', async () => {
    server.post('C1', 'U2', 'hello')
    const app = await browser.open()
    await settled()
    app.close()
    server.post('C1', 'U2', 'again')
    const transport = server.transport()
    vi.spyOn(server, 'transport').mockReturnValue({ ...transport, socket: () => ({ close() {} }) as WebSocket })
    const { room } = await visit()
    expect(room.channel.unread).toBe(2)
    expect(requests(/closed=false|inbox/)).toEqual(['GET /unread?closed=false', 'GET /inbox'])
  })
})

describe('a reconnect', () => {
  async function reconnect(whileDown: () => unknown = () => undefined): Promise<void> {
    server.requests.length = 0
    server.cut()
    whileDown()
    await settled()
  }

  it('requests only the state whose events are not replayed', async () => {
    const { ws } = await visit()
    await reconnect(() => server.account('U1').muted.add('C2'))
    expect(requests().sort()).toEqual(['GET /drafts', 'GET /permissions'])
    expect(ws.channel('C2')?.muted).toBe(true)
    await advance(60_000)
    await reconnect()
    expect(requests().sort()).toEqual([
      'GET /drafts',
      'GET /notifications/settings',
      'GET /permissions',
      'GET /user_groups',
    ])
  })

  it('reloads the user and the channel notices if they may have changed', async () => {
    const { ws } = await visit()
    await reconnect(() => {
      server.users.set('U1', { id: 'U1', name: 'ann', display_name: 'Annie', profile_version: 1 })
      server.leave('C2', 'U1')
      server.account('U1').urev++
    })
    expect(ws.me.displayName).toBe('Annie')
    expect(requests(/channel_notices/)).toHaveLength(1)
  })

  it('repeats the requests that failed on the previous connection', async () => {
    await browser.open()
    server.outage = 'the cell is unavailable'
    await advance(60_000)
    server.outage = ''
    await reconnect()
    expect(requests(/channel_notices/)).toHaveLength(1)
  })
})

describe('opening an unread channel', () => {
  async function open(unread: number, own: number) {
    const postMany = (user: string, text: string, length: number) =>
      Array.from({ length }, (_, n) => server.post('C2', user, `${text} ${n}`).message_id)
    server.mark('C2', 'U1', postMany('U2', 'read', 100).at(-1) ?? '')
    const [firstUnread] = postMany('U2', 'unread', unread)
    postMany('U1', 'own', own)
    const { room } = await visit('C2')
    expect(room.firstUnread).toBe(firstUnread)
  }

  it.each([1, 50])('takes one request for %i unread messages', async (unread) => {
    await open(unread, 0)
    expect(requests(/messages/)).toHaveLength(1)
  })

  it("finds the first unread message behind many of the user's own", () => open(1, 80))
})

describe('unread counts', () => {
  it('follow another device that reads new messages, without a request', async () => {
    const { ws } = await visit()
    server.requests.length = 0
    const read = server.post('C2', 'U2', 'one')
    server.post('C2', 'U2', 'two @ann')
    // The server computed this state before the second message.
    const state = { channel_id: 'C2', last_read_message_id: read.message_id, unread_count: 0, mention_count: 0 }
    server.emit('U1', { type: 'read_state', ...state })
    await advance(5_000)
    expect(ws.channel('C2')).toMatchObject({ unread: 1, mentions: 1 })
    expect(requests(/unread/)).toEqual([])
  })

  it('are requested if a state races with a message and the client lacks earlier unread ones', async () => {
    const read = server.post('C2', 'U2', 'one')
    server.post('C2', 'U2', 'two')
    const { ws } = await visit()
    server.post('C2', 'U2', 'three')
    server.room('C2').read.set('U1', read.message_id)
    const state = { channel_id: 'C2', last_read_message_id: read.message_id, unread_count: 1, mention_count: 0 }
    server.emit('U1', { type: 'read_state', ...state })
    await advance(5_000)
    expect(ws.channel('C2')?.unread).toBe(2)
  })

  it('include a new direct conversation, without a request', async () => {
    const { ws } = await visit()
    server.requests.length = 0
    server.direct('D1', ['U1', 'U2'])
    server.post('D1', 'U2', 'hello')
    await advance(5_000)
    expect(ws.channel('D1')?.unread).toBe(1)
    expect(requests(/unread|notices/)).toEqual([])
  })
})

describe('read marks', () => {
  /** Opens C1 and reads messages as they arrive, 100 ms apart. */
  async function readBurst(count: number) {
    const page = await visit()
    const send = vi.spyOn(Socket.prototype, 'send')
    const ids: string[] = []
    for (let n = 0; n < count; n++) {
      const id = server.post('C1', 'U2', `message ${n}`).message_id
      await advance(100)
      page.room.markRead(id)
      ids.push(id)
    }
    const sent = () => send.mock.calls.flatMap(([frame]) => JSON.parse(frame).last_read_message_id ?? [])
    return { ...page, ids, sent }
  }

  it('are sent immediately, and then once per second', async () => {
    const { room, ids, sent } = await readBurst(9)
    expect(sent()).toEqual([ids[0]])
    expect(room.channel.unread).toBe(0)
    await advance(5_000)
    expect(sent()).toEqual([ids[0], ids[8]])
    expect(server.state('C1', 'U1').unread_count).toBe(0)
  })

  it.each<[string, (page: Awaited<ReturnType<typeof visit>>) => unknown]>([
    ['the user opens another channel', ({ ws }) => ws.open('C2')],
    ['the user signs out', ({ app, ws }) => app.signOut(ws.id)],
    ['the page closes', () => dispatchEvent(new Event('pagehide'))],
    ['the client stops', ({ app }) => app.close()],
    [
      'the page is hidden',
      () => {
        vi.spyOn(document, 'visibilityState', 'get').mockReturnValue('hidden')
        document.dispatchEvent(new Event('visibilitychange'))
      },
    ],
  ])('are flushed when %s', async (_, leave) => {
    const page = await readBurst(3)
    leave(page)
    expect(page.sent()).toEqual([page.ids[0], page.ids[2]])
    await advance(5_000)
    expect(page.sent()).toHaveLength(2)
  })

  it('are sent after a reconnect if the socket breaks while one is delayed', async () => {
    await readBurst(3)
    network().down = true
    server.cut()
    await advance(3_000)
    network().down = false
    await advance(10_000)
    expect(server.state('C1', 'U1').unread_count).toBe(0)
  })

  it.each([
    ['are sent by the next page if the last one could not', false, 0],
    ['of a closed page do not undo a mark as unread on another device', true, 3],
  ])('%s', async (_, markUnread, unread) => {
    const { app, ids } = await readBurst(3)
    for (const socket of server.sockets) socket.dead = true
    app.close()
    await settled()
    if (markUnread) server.account('U1').handle('POST', ['channels', 'C1', 'mark_unread'], { message_id: ids[0] })
    await visit()
    expect(server.state('C1', 'U1').unread_count).toBe(unread)
  })

  it('do not undo a later mark as unread', async () => {
    const { room } = await readBurst(3)
    await settled(message(room, 'message 1').markUnread())
    await advance(5_000)
    expect(server.state('C1', 'U1').unread_count).toBe(2)
  })
})
