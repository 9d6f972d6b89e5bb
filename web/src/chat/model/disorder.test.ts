import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { Browser, first, advance } from './testing/page'
import { Server } from './testing/server'
import type { Message } from './types'
import type { WireMessage } from './wire'

/** `SEEDS=1000 npm test` runs more seeds; `SEED=17` reruns a single seed. */
const seeds = process.env.SEED
  ? [Number(process.env.SEED)]
  : Array.from({ length: Number(process.env.SEEDS ?? 40) }, (_, i) => i + 1)

beforeEach(() => {
  vi.useFakeTimers({ now: new Date('2026-03-02T09:00:00Z') })
  localStorage.clear()
})

afterEach(() => {
  vi.restoreAllMocks()
  vi.useRealTimers()
})

function dice(seed: number) {
  let state = seed * 7_919 + 1
  return (n: number) => {
    state = (state * 48_271) % 2_147_483_647
    return state % n
  }
}

/**
 * After any sequence of faults, the client converges on the server's messages, in order and without duplicates. The
 * server stores each of the client's posts exactly once, in the order they were written. Deleted text leaves the
 * database, which a second tab shares.
 */
it.each(seeds)('converges on the server state, seed %i', async (seed) => {
  const roll = dice(seed)
  // The seed must also determine the client's retry jitter, or a failure could not be reproduced.
  const jitter = dice(seed)
  vi.spyOn(Math, 'random').mockImplementation(() => jitter(1_000) / 1_000)
  const server = new Server(['http://edge-1', 'http://edge-2', 'http://edge-3'].slice(0, 1 + roll(3)))
  server.user('U1', 'ann')
  server.user('U2', 'bob')
  server.channel('C1', 'general', ['U1', 'U2'])
  server.channel('C2', 'random', ['U1', 'U2'])
  server.signIn('U1')
  server.maxReplay = [10_000, 30][roll(2)] ?? 0
  const browser = new Browser(server)
  let app = await browser.open()
  let rooms = ['C1', 'C2'].map((id) => first(app).open(id))
  let posted = 0
  const root = server.post('C1', 'U2', 'a thread')
  await advance(200)

  // Favors recent messages, which are in memory and in the cache.
  const pick = () => [...server.messages.values()].at(-1 - roll([5, 150][roll(2)] ?? 1)) ?? root
  let other: typeof app | undefined
  const steps: (() => unknown)[] = [
    () => server.post('C1', 'U2', 'one'),
    () => server.post('C2', 'U2', 'other'),
    () => Array.from({ length: roll(120) }, () => server.post('C1', 'U2', 'many')),
    () => server.post('C1', 'U2', 'reply', root.message_id),
    () => rooms[0]?.post(`p${posted++}`),
    () => rooms[0]?.post(`p${posted++}`),
    (m = pick()) => m.user_id === 'U2' && server.amend.edit(m, `edit ${roll(1_000)}`),
    async (m = pick()) => {
      if (m.user_id !== 'U2') return
      server.amend.edit(m, 'hunter2')
      await advance(roll(1_000))
      server.amend.delete(m)
    },
    () => server.amend.react(pick(), `U${1 + roll(2)}`, 'eyes', roll(3) > 0),
    () => server.amend.pin(pick(), 'U2', roll(3) > 0),
    () => server.edges.forEach((e) => (server.network(e).responseMs = roll(1_500))),
    () => app.workspaces[0]?.thread('C1', root.message_id),
    async () => {
      other?.close()
      other = await browser.open()
      other.workspaces[0]?.open('C1')
    },
    () => server.cut(),
    () => [...server.sockets].forEach((s) => (s.dead = true)),
    () => (server.network(server.edges[roll(server.edges.length)] ?? '').down = true),
    () => (server.network(server.edges[roll(server.edges.length)] ?? '').hangs = true),
    () => (server.network(server.edges[roll(server.edges.length)] ?? '').ms = 1 + roll(400)),
    () => server.edges.forEach((e) => Object.assign(server.network(e), { down: false, hangs: false })),
    () => (server.dropsAcks = roll(2) === 0),
    () => [...server.sockets].forEach((s) => s.emit({ type: 'goaway', reason: 'draining', after_ms: 1_000 })),
    () => window.dispatchEvent(new Event('online')),
    () => void rooms[0]?.older().catch(() => undefined),
    () => void rooms[0]?.toEnd().catch(() => undefined),
    () => rooms[0]?.markRead(rooms[0].items.at(-1)?.id ?? ''),
    async () => {
      app.close()
      app = await browser.open()
      if (app.workspaces.length > 0) rooms = ['C1', 'C2'].map((id) => first(app).open(id))
    },
  ]
  for (let n = 0; n < 55; n++) {
    await steps[roll(steps.length)]?.()
    await advance([0, 3, 50, 700, 5_000, 40_000][roll(6)] ?? 0)
  }

  server.dropsAcks = false
  for (const e of server.edges) Object.assign(server.network(e), { down: false, hangs: false, ms: 1, responseMs: 0 })
  await advance(90_000)
  const ws = first(app)
  expect(ws.status).toBe('online')
  expect(await browser.stored()).not.toContain('hunter2')
  for (const m of rooms.flatMap((r) => r.items))
    expect([shown(m)]).toEqual(expected([server.messages.get(m.id) ?? root]))
  for (const id of ['C1', 'C2']) {
    const room = ws.open(id)
    await advance(500)
    await Promise.all([room.toEnd(), advance(500)])
    const all = expected(server.room(id).messages)
    expect(room.items.map(shown)).toEqual(all.slice(all.length - room.items.length))
    expect(room.items.length).toBeGreaterThanOrEqual(Math.min(all.length, 25))
    expect(ws.channel(id)?.unread).toBe(server.state(id, 'U1').unread_count)
  }
  const own = server.rooms.get('C1')?.messages.filter((m) => m.user_id === 'U1') ?? []
  expect(own.map((m) => m.text)).toEqual(Array.from({ length: posted }, (_, i) => `p${i}`))
  expect(ws.unsent).toEqual([])
  const thread = ws.thread('C1', root.message_id)
  await advance(500)
  expect(thread.items.map(shown)).toEqual(expected(server.room('C1').replies.get(root.message_id) ?? []))
  browser.close()
})

function shown(m: Message) {
  return [m.id, m.text, m.replyCount, m.pinnedBy?.id, m.reactions[0]?.userIds]
}

function expected(messages: readonly WireMessage[]) {
  return messages.flatMap((m) => {
    const replies = m.reply_count - (m.deleted_reply_count ?? 0)
    return m.deleted && !replies ? [] : [[m.message_id, m.text, replies, m.pinned_by, m.reactions?.[0]?.user_ids]]
  })
}
