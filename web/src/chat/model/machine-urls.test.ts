import { beforeEach, describe, expect, it, vi } from 'vitest'
import { browser, server, texts, useWorkspace, visit } from './testing/fixture'
import { advance } from './testing/page'

// The cluster's URL leads to the first machine.
const [cluster, first, second, third] = ['http://chat', 'http://chat-1', 'http://chat-2', 'http://chat-3']
useWorkspace([cluster, first, second, third])
beforeEach(() => void (server.regions = ['eu', 'eu', 'eu']))

const socketEdges = () => [...server.sockets].filter((s) => !s.dead).map((s) => s.edge)

function hangFirstMachine(): void {
  for (const s of server.sockets) s.dead = true
  for (const edge of [cluster, first]) server.network(edge).hangs = true
}

async function timeUntil(condition: () => boolean): Promise<number> {
  const began = Date.now()
  while (!condition() && Date.now() - began < 60_000) await advance(50)
  return Date.now() - began
}

describe('a page whose machine hangs', () => {
  it('posts once through another machine, without trying the one that it was on', async () => {
    const { ws, room } = await visit()
    const dials = vi.spyOn(ws.api.edges.transport, 'socket')
    hangFirstMachine()
    room.post('mine')
    expect(await timeUntil(() => room.items[0]?.state === 'sent')).toBeLessThan(1_800)
    await advance(20_000)
    expect(server.rooms.get('C1')?.messages.map((m) => m.text)).toEqual(['mine'])
    expect(dials).toHaveBeenCalledOnce()
    expect(dials.mock.calls[0]?.[0]).not.toContain('key-')
    expect(server.requests.filter((r) => r.includes('tickets'))).toEqual([])
  })

  it('repeats a request elsewhere, although its socket still works', async () => {
    server.post('C2', 'U2', 'old')
    const { ws } = await visit()
    for (const edge of [cluster, second]) server.network(edge).hangs = true
    const room = ws.open('C2')
    expect(await timeUntil(() => texts(room).includes('old'))).toBeLessThan(2_600)
  })

  it('stays with an edge that is waiting for the cell', async () => {
    const { ws, room } = await visit()
    const dials = vi.spyOn(ws.api.edges.transport, 'socket')
    hangFirstMachine()
    for (const edge of [second, third]) server.network(edge).waitsUntil = Date.now() + 12_000
    server.post('C1', 'U2', 'there?')
    expect(await timeUntil(() => texts(room).includes('there?'))).toBeLessThan(12_200)
    expect(dials).toHaveBeenCalledOnce()
  })

  it('gets a ticket for an edge of an earlier release', async () => {
    const { room } = await visit()
    hangFirstMachine()
    for (const edge of [second, third]) server.network(edge).needsTicket = true
    server.post('C1', 'U2', 'there?')
    expect(await timeUntil(() => texts(room).includes('there?'))).toBeLessThan(10_000)
    expect(server.requests.filter((r) => r.includes('tickets'))).toHaveLength(1)
  })
})

describe('a page of a cluster in several regions', () => {
  beforeEach(() => void (server.regions = ['eu', 'eu', 'us']))

  it('moves its socket and its requests to a nearer region', async () => {
    for (const edge of [cluster, first, second]) server.network(edge).ms = 40
    const app = await browser.open()
    await advance(3_000)
    expect(socketEdges()).toEqual([third])
    expect(app.workspaces[0]?.api.usableEdges()[0]).toBe(third)
  })

  it('keeps the URL of the page if no region is clearly nearer', async () => {
    server.network(cluster).ms = 10
    await browser.open()
    await advance(3_000)
    expect(socketEdges()).toEqual([cluster])
  })
})
