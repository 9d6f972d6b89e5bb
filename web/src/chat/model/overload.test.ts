import { describe, expect, it } from 'vitest'
import { allPages } from './pages'
import { display } from './testing/display.svelte'
import { message, server, settled, texts, useWorkspace, visit } from './testing/fixture'
import { advance } from './testing/page'
import type { HttpClient } from './types'

useWorkspace()

const shortestGap = (times: number[]) => Math.min(...times.slice(1).map((t, i) => t - (times[i] ?? 0)))

describe.each(['exhausted', 'unavailable'] as const)('a cell that refuses with %s', (kind) => {
  it('gets the queued posts in order afterwards', async () => {
    const { room } = await visit()
    server.busy = kind
    for (const text of ['one', 'two', 'three']) room.post(text)
    await advance(60_000)
    expect(room.items.map((m) => m.state)).toEqual(['sending', 'sending', 'sending'])
    expect(shortestGap(server.refusals)).toBeGreaterThanOrEqual(5_000)
    server.busy = ''
    await advance(6_000)
    expect(server.rooms.get('C1')?.messages.map((m) => m.text)).toEqual(['one', 'two', 'three'])
  })

  it('gets a reaction again after the delay', async () => {
    server.post('C1', 'U2', 'hello')
    const { room } = await visit()
    server.busy = kind
    const reacted = message(room, 'hello').react('tada', true)
    await advance(12_000)
    server.busy = ''
    await advance(5_000)
    await reacted
    expect(shortestGap(server.refusals)).toBeGreaterThanOrEqual(5_000)
    expect(server.rooms.get('C1')?.messages[0]?.reactions).toMatchObject([{ name: 'tada' }])
  })

  it('is named as the reason if history and search keep failing', async () => {
    const { ws } = await visit()
    server.busy = kind
    const room = ws.open('C2')
    const search = ws.search('hello', {}).catch((err: Error) => err.message)
    await advance(30_000)
    expect([room.problem, await search]).toEqual(['The workspace is busy', 'The workspace is busy'])
  })

  it('gets no new socket before the delay has passed', async () => {
    await visit()
    await advance(10_000)
    for (const socket of server.sockets) socket.refuse(kind, 'the workspace is busy', 5_000)
    await advance(4_000)
    expect(server.sockets.size).toBe(0)
    await advance(2_000)
    expect(server.sockets.size).toBe(1)
  })
})

describe('short pages', () => {
  it('do not hide the first unread message or the end of a thread', async () => {
    server.pageMax = 2
    const posted = Array.from({ length: 40 }, (_, i) => server.post('C1', 'U2', `m${i}`))
    const rootId = posted[0]?.message_id ?? ''
    for (let i = 0; i < 120; i++) server.post('C1', 'U2', `r${i}`, rootId)
    const { ws, room } = await visit()
    const thread = ws.thread('C1', rootId)
    await advance(10_000)
    expect([texts(room).length, room.firstUnread]).toEqual([40, rootId])
    expect([texts(thread).at(-1), thread.atEnd]).toEqual(['r119', true])
  })

  it('do not end a feed', async () => {
    server.pageMax = 1
    for (let i = 0; i < 45; i++) server.post('C1', 'U2', `m${i}`).pinned_by = 'U2'
    const feed = (await visit()).ws.pins('C1')
    const view = await settled(display(() => feed.items.length))
    while (feed.hasMore) await settled(feed.more())
    expect(view.value).toBe(45)
  })

  it('do not end a list that is loaded whole', async () => {
    const get = (_: string, { after }: { after?: string }) => Promise.resolve(after ? { n: 2 } : { n: 1, next: 'a' })
    expect(await allPages({ get } as unknown as HttpClient, '/api/v1/unread')).toMatchObject([{ n: 1 }, { n: 2 }])
  })
})
