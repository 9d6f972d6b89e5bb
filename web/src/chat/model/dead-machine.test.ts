import { describe, expect, it, vi } from 'vitest'
import { network, server, texts, useWorkspace, visit } from './testing/fixture'
import { advance } from './testing/page'

useWorkspace()

/** Silences the page's connections. For the given time, a load balancer also sends new ones to the dead machine. */
function die(undetectedMs = 0): void {
  for (const s of server.sockets) s.dead = true
  network().hangs = undetectedMs > 0
  setTimeout(() => (network().hangs = false), undetectedMs)
}

async function timeUntil(condition: () => boolean): Promise<number> {
  const began = Date.now()
  while (!condition() && Date.now() - began < 60_000) await advance(50)
  return Date.now() - began
}

const pings = () => [...server.sockets].reduce((sum, s) => sum + s.pings, 0)

describe('a page whose machine dies behind its only URL', () => {
  it.each([
    [0, 2_000],
    [2_000, 3_000],
  ])('posts once, if new connections hang for %d ms', async (undetectedMs, limitMs) => {
    const { room } = await visit()
    die(undetectedMs)
    room.post('mine')
    expect(await timeUntil(() => room.items[0]?.state === 'sent')).toBeLessThan(limitMs)
    await advance(20_000)
    expect(server.rooms.get('C1')?.messages.map((m) => m.text)).toEqual(['mine'])
  })

  it('receives messages again within 5 s', async () => {
    const { room } = await visit()
    await timeUntil(() => pings() > 0)
    await advance(50)
    die(4_000)
    server.post('C1', 'U2', 'there?')
    expect(await timeUntil(() => texts(room).includes('there?'))).toBeLessThan(5_000)
  })

  it('loads history on another connection, and later returns to the usual ones', async () => {
    server.post('C2', 'U2', 'old')
    const { ws } = await visit()
    network().deadPool = 'same-origin'
    const room = ws.open('C2')
    expect(await timeUntil(() => texts(room).includes('old'))).toBeLessThan(3_000)
    network().deadPool = 'omit'
    await advance(20_000)
    const began = Date.now()
    const loaded = ws.api.get('/api/v1/users/me').then(() => Date.now() - began)
    await advance(10_000)
    expect(await loaded).toBeLessThan(100)
  })
})

describe('a page whose machine works', () => {
  it('keeps its socket and repeats no request on a slow network', async () => {
    const { ws, room } = await visit()
    const [socket] = server.sockets
    const dials = vi.spyOn(ws.api.edges.transport, 'socket')
    network().ms = 1_500
    for (let i = 0; i < 20; i++) {
      room.post(`m${i}`)
      void ws.api.get('/api/v1/users/me?slow')
      await advance(8_000)
    }
    expect([...server.sockets]).toEqual([socket])
    expect(dials.mock.calls.length).toBeLessThanOrEqual(3)
    expect(server.requests.filter((r) => r.endsWith('?slow')).length).toBe(20)
    expect(texts(room).length).toBe(20)
  })

  it('sends only the heartbeat while its user is away', async () => {
    const { ws } = await visit()
    ws.stream.setActive(false)
    await advance(100)
    const [before, requests] = [pings(), server.requests.length]
    await advance(100_000)
    expect(pings() - before).toBeLessThanOrEqual(10)
    expect(server.requests.slice(requests)).toEqual([])
  })
})
