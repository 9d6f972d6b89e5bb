import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { Browser, first, advance } from './testing/page'
import { Server } from './testing/server'

let server: Server
let browser: Browser

beforeEach(() => {
  vi.useFakeTimers({ now: new Date('2026-03-02T09:00:00Z') })
  localStorage.clear()
  server = new Server()
  server.user('U1', 'ann', 'Ann')
  server.channel('C1', 'general', ['U1'])
  server.signIn('U1', 'old')
  browser = new Browser(server)
})

afterEach(() => {
  browser.close()
  vi.useRealTimers()
})

it.each(['the socket', 'an HTTP post'])(
  'keeps drafts and queued messages if %s reports that the session has ended',
  async (by) => {
    const app = await browser.open()
    const ws = first(app)
    ws.drafts.set('C1', 'a draft')
    ws.outbox.add('C1', '', 'first', by !== 'the socket') // a broadcast needs the HTTP API
    ws.outbox.add('C1', '', 'second', false)
    if (by === 'the socket') server.signOut('old')
    else server.sessions.delete('old')
    await advance(5_000)
    expect(ws.status).toBe('signedout')

    void app.signIn('U1')
    await advance(5_000)
    expect(first(app).drafts.get('C1')).toBe('a draft')
    expect(server.room('C1').messages.map((m) => m.text)).toEqual(['first', 'second'])
  },
)
