import { describe, expect, it, vi } from 'vitest'
import { display } from './testing/display.svelte'
import { browser, message, network, server, settled, texts, useWorkspace, visit } from './testing/fixture'
import { advance, first } from './testing/page'

useWorkspace()

describe('an edit', () => {
  it('reaches timelines, thread roots, search results and the offline cache', async () => {
    const m = server.post('C1', 'U1', 'teh plan')
    const { app, ws, room } = await visit()
    const thread = ws.thread('C1', m.message_id)
    const hit = (await settled(ws.search('plan'))).items[0]
    const view = display(() => [texts(room)[0], thread.root?.text, JSON.stringify(hit?.body)])
    await settled(message(room, 'teh plan').edit('the plan'))
    expect(view.value).toEqual(['the plan', 'the plan', expect.stringContaining('the plan')])
    app.close()
    network().down = true
    expect(message((await visit()).room, 'the plan').edited).toBeGreaterThan(0)
  })

  it('does not overwrite an edit from another device', async () => {
    const m = server.post('C1', 'U1', 'one')
    const { room } = await visit()
    const { version } = message(room, 'one')
    await settled(server.amend.edit(m, 'two'))
    await expect(settled(message(room, 'two').edit('three', version))).rejects.toMatchObject({ kind: 'conflict' })
    expect(texts(room)).toEqual(['two'])
  })
})

describe('amendments', () => {
  it('apply to a page that was read before them and arrives after them', async () => {
    const [edited, deleted] = [server.post('C1', 'U2', 'old'), server.post('C1', 'U2', 'hunter2')]
    const ws = first(await browser.open())
    network().responseMs = 300
    const room = ws.open('C1')
    await advance(100)
    server.amend.edit(edited, 'new')
    server.amend.react(edited, 'U2', 'eyes', true)
    server.post('C1', 'U2', 'reply', edited.message_id)
    await settled(server.amend.delete(deleted))
    expect(room.items).toMatchObject([{ text: 'new', replyCount: 1, reactions: [{ name: 'eyes', count: 1 }] }])
    expect(await browser.stored()).toContain('"new"')
    expect(await browser.stored()).not.toContain('hunter2')
  })

  it('that a reset skipped reach every message in the window', async () => {
    const [edited, deleted] = [server.post('C1', 'U2', 'old'), server.post('C1', 'U2', 'hunter2')]
    const { room } = await visit()
    for (let i = 0; i < 280; i++) server.post('C1', 'U2', 'filler')
    await settled()
    room.atBottom = false
    server.maxReplay = 1
    server.cut()
    server.amend.edit(edited, 'new')
    await settled(server.amend.delete(deleted))
    expect([...texts(room).slice(0, 2), room.items.length]).toEqual(['new', 'filler', 281])
  })

  it('of an unknown type evict the channel from the cache', async () => {
    server.post('C1', 'U2', 'cached')
    await visit()
    await settled(server.append('C1', { type: 'message_expired', channel_id: 'C1', rev: 0 } as never))
    expect(await browser.stored()).not.toContain('cached')
  })
})

describe('a deletion', () => {
  it('erases a cached reply that is not in memory, without the usual write delay', async () => {
    const root = server.post('C1', 'U2', 'root')
    const reply = server.post('C1', 'U2', 'hunter2', root.message_id)
    const { app, ws } = await visit()
    await settled(ws.thread('C1', root.message_id))
    app.close()
    await browser.open()
    expect(await browser.stored()).toContain('hunter2')
    server.amend.delete(reply)
    await advance(5)
    expect(await browser.stored()).not.toContain('hunter2')
    expect((await visit()).room.items).toMatchObject([{ text: 'root', replyCount: 0 }])
  })

  it('is not undone by a tab whose stream lags', async () => {
    const m = server.post('C1', 'U2', 'hunter2')
    const lagging = first(await browser.open())
    lagging.stream.setActive(false) // an active user's silent socket is replaced within seconds
    for (const s of server.sockets) s.dead = true
    network().responseMs = 3_000
    const room = await settled(lagging.open('C1'))
    network().responseMs = 0
    server.amend.delete(m)
    await visit()
    await advance(3_000)
    expect(texts(room)).toEqual(['hunter2'])
    expect(await browser.stored()).not.toContain('hunter2')
  })

  it('leaves the cache even if the first writes fail', async () => {
    const m = server.post('C1', 'U2', 'hunter2')
    const { ws } = await visit()
    const failing = vi.spyOn(ws.store, 'transact').mockRejectedValue(new Error('disk full'))
    await settled(server.amend.delete(m))
    failing.mockRestore()
    await advance(10_000)
    expect(await browser.stored()).not.toContain('hunter2')
  })

  it('lowers the counts and keeps a root only while it has replies', async () => {
    const root = server.post('C1', 'U2', '@ann look')
    const reply = server.post('C1', 'U2', 'reply', root.message_id)
    const { ws, room } = await visit()
    await settled(server.amend.delete(root))
    expect([ws.unread, ws.mentions, room.items]).toMatchObject([0, 0, [{ deleted: true, text: '' }]])
    await settled(server.amend.delete(reply))
    expect(room.items).toEqual([])
  })

  it('of many messages does not hide the earlier ones', async () => {
    server.post('C1', 'U1', 'kept')
    for (let i = 0; i < 700; i++) server.amend.delete(server.post('C1', 'U2', 'spam'))
    server.post('C1', 'U1', 'last')
    expect(texts((await visit()).room)).toEqual(['kept', 'last'])
  })
})

describe('a reaction', () => {
  it('appears immediately, is counted once, and ends in the state of the last click', async () => {
    const wire = server.post('C1', 'U2', 'shipped')
    const m = message((await visit()).room, 'shipped')
    const clicks = [true, false, true].map((on) => m.react('tada', on))
    expect(m.reactions).toMatchObject([{ count: 1, mine: true }])
    server.amend.react(wire, 'U2', 'tada', true)
    await settled(Promise.all(clicks))
    expect(m.reactions).toEqual([{ name: 'tada', count: 2, mine: true, userIds: ['U2', 'U1'] }])
  })

  it('is reverted if the server rejects it', async () => {
    server.post('C1', 'U2', 'shipped')
    const m = message((await visit()).room, 'shipped')
    server.rejectWith = 'unknown emoji'
    await expect(settled(m.react('nope', true))).rejects.toThrow('Unknown emoji')
    expect(m.reactions).toEqual([])
  })
})

it('keeps the displayed lists of pinned and saved messages current', async () => {
  server.post('C1', 'U1', 'rules')
  const { ws, room } = await visit()
  const m = message(room, 'rules')
  const view = await settled(
    display(() => [ws.pins('C1'), ws.savedList].map((f) => f.items.map((e) => e.message.text))),
  )
  await settled(Promise.all([m.pin(true), m.save(true)]))
  expect(view.value).toEqual([['rules'], ['rules']])
  await settled(m.delete())
  expect(view.value).toEqual([[], []])
})
