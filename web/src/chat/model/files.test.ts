import { beforeEach, describe, expect, it, vi } from 'vitest'
import type { StoredFile } from './file-types'
import { ApiError } from './problem'
import { display } from './testing/display.svelte'
import { browser, message, network, server, settled, texts, useWorkspace, visit } from './testing/fixture'
import { advance } from './testing/page'
import { discard, upload } from './transfer'

// test/web/files.test.ts covers the transfer itself, in a browser.
vi.mock('./transfer')
useWorkspace()

/** The uploads that have started, by file name, with the ID that each resumed. */
let transfers: Map<string, { resumed: string; signal: AbortSignal; finish(): void; fail(err: Error): void }>
const stored = (name: string): StoredFile => ({ id: `F-${name}`, name, type: 'text/plain', size: 1 })
const pick = (...names: string[]) => names.map((name) => new File(['x'], name, { lastModified: 1 }))

beforeEach(() => {
  sessionStorage.clear()
  transfers = new Map()
  vi.mocked(upload).mockImplementation((_api, { name }, transfer, signal) => {
    return new Promise((resolve, reject) => {
      transfers.set(name, { resumed: transfer.id, signal, finish: () => resolve(stored(name)), fail: reject })
      transfer.id = stored(name).id
    })
  })
})

describe('a draft with files', () => {
  it('survives a reload, and resumes an interrupted upload when the file is added again', async () => {
    const before = await visit()
    before.room.attachments.add(pick('a', 'b'))
    await settled(transfers.get('a')?.finish())
    before.app.close()
    const { attachments } = (await visit()).room
    expect(attachments.items.map((u) => u.state)).toEqual(['done', 'interrupted'])
    attachments.add(pick('b'))
    expect([attachments.items.length, transfers.get('b')?.resumed]).toEqual([2, 'F-b'])
  })

  it('takes ten files, uploads three at a time, and deletes a canceled upload', async () => {
    const { attachments } = (await visit()).room
    expect(attachments.add(pick(...'abcdefghijkl'))).toBe(2)
    expect([...transfers.keys()]).toEqual(['a', 'b', 'c'])
    attachments.items[0]?.remove()
    expect(transfers.get('a')?.signal.aborted).toBe(true)
    expect(discard).toHaveBeenLastCalledWith(expect.anything(), 'F-a', false)
  })
})

describe('a message with files', () => {
  const posted = () => server.room('C1').messages.map((m) => [m.text, ...(m.files ?? []).map((f) => f.id)].join(' '))
  async function send(text: string, ...names: string[]) {
    const page = await visit()
    page.room.attachments.add(pick(...names))
    await settled(page.room.post(text, { attach: true }))
    return page
  }

  it('leaves the draft at once, and is sent with its files before the next message', async () => {
    const { room } = await send('first', 'a', 'b')
    expect([room.attachments.items, sessionStorage.length]).toEqual([[], 0])
    room.attachments.add(pick('c'))
    room.post('second', { attach: true })
    room.post('third', { attach: true })
    await settled([transfers.get('c')?.finish(), transfers.get('b')?.finish()])
    expect([texts(room), posted()]).toEqual([['first', 'second', 'third'], []])
    await settled(transfers.get('a')?.finish())
    expect(posted()).toEqual(['first F-a F-b', 'second F-c', 'third'])
    expect(room.items.map((m) => [m.state, m.attachments])).toEqual(Array(3).fill(['sent', undefined]))
  })

  it('does not delay another conversation', async () => {
    const root = server.post('C1', 'U2', 'root')
    const { ws } = await send('first', 'a')
    await settled(ws.thread('C1', root.message_id).post('reply'))
    expect(ws.unsent.map((m) => m.text)).toEqual(['first'])
  })

  it('fails with its upload, lets later messages pass, and resumes the upload in a retry', async () => {
    const { room } = await send('first', 'a')
    room.post('second')
    await settled(transfers.get('a')?.fail(new ApiError('full', 'the disk is full')))
    const first = message(room, 'first')
    expect([first.state, first.attachments?.items[0]?.problem?.kind, posted()]).toEqual(['failed', 'full', ['second']])
    await settled(first.retry())
    await settled(transfers.get('a')?.finish())
    expect([transfers.get('a')?.resumed, posted()]).toEqual(['F-a', ['second', 'first F-a']])
  })

  it('is sent without a canceled file only in a retry, and deletes its uploads when it is discarded', async () => {
    const { room } = await send('first', 'a')
    await settled(message(room, 'first').attachments?.items[0]?.remove())
    expect([message(room, 'first').state, posted()]).toEqual(['failed', []])
    await settled(message(room, 'first').retry())
    room.attachments.add(pick('b'))
    await settled(room.post('second', { attach: true }))
    await settled(message(room, 'second').discard())
    expect([transfers.get('b')?.signal.aborted, texts(room), posted()]).toEqual([true, ['first'], ['first']])
    expect(discard).toHaveBeenLastCalledWith(expect.anything(), 'F-b', false)
  })

  it('waits in a second tab, which can resume the upload once the first is closed', async () => {
    const { app } = await send('first', 'a')
    const { room } = await visit()
    await settled(room.post('second'))
    expect([message(room, 'first').state, posted()]).toEqual(['sending', []])
    await settled(app.close())
    const { state, attachments } = message(room, 'first')
    expect([state, attachments?.items[0]?.state, posted()]).toEqual(['failed', 'interrupted', ['second']])
    await settled(attachments?.add(pick('a')))
    await settled(transfers.get('a')?.finish())
    expect([transfers.get('a')?.resumed, posted()]).toEqual(['F-a', ['second', 'first F-a']])
  })

  it('keeps its place in the outbox across an outage and a reload', async () => {
    const { app, room } = await visit()
    room.attachments.add(pick('a'))
    await settled(transfers.get('a')?.finish())
    network().down = true
    server.cut()
    room.post('first')
    room.post('second', { attach: true })
    room.post('third')
    await settled()
    app.close()
    network().down = false
    expect(texts((await visit()).room)).toEqual(['first', 'second', 'third'])
    expect(server.room('C1').messages.map((m) => m.files?.length)).toEqual([undefined, 1, undefined])
  })

  it('can lose its text in an edit, and loses its files everywhere when it is deleted', async () => {
    const posted = server.post('C1', 'U2', 'see this', '', '', [stored('salaries')])
    const { ws, room } = await visit()
    const list = ws.files.list('C1')
    const names = display(() => list.items.map((e) => e.file.name))
    const m = message(room, 'see this')
    await settled(server.amend.edit(posted, ''))
    expect([m.text, m.deleted, m.files.length, names.value]).toEqual(['', false, 1, ['salaries']])
    await settled(server.amend.delete(posted))
    expect([m.files, names.value]).toEqual([[], []])
    expect(await browser.stored()).not.toContain('salaries')
    names.remove()
  })
})

describe('retention', () => {
  async function history() {
    for (const text of ['old 1', 'old 2']) server.post('C1', 'U2', text)
    await advance(1_000)
    const cutoff = Date.now()
    server.post('C1', 'U2', 'recent')
    return { ...(await visit()), cutoff }
  }

  it('removes expired messages from memory and the cache', async () => {
    const { room, cutoff } = await history()
    const held = message(room, 'old 1')
    await settled(server.expire('C1', cutoff))
    await settled(server.post('C1', 'U2', 'new'))
    expect([texts(room), room.atStart, held.text]).toEqual([['recent', 'new'], true, ''])
    expect(await browser.stored()).not.toMatch(/old \d/)
  })

  it('can empty a channel', async () => {
    const { room } = await history()
    await settled(server.expire('C1', Date.now()))
    expect([texts(room), room.atStart, room.loading]).toEqual([[], true, false])
    await settled(server.post('C1', 'U2', 'new'))
    expect(texts(room)).toEqual(['new'])
  })

  it.each([1, 80])('removes messages that expired while the stream skipped changes, before %d others', async (n) => {
    const { room, cutoff } = await history()
    for (let i = 1; i < n; i++) server.post('C1', 'U2', 'recent')
    await settled()
    server.maxReplay = 0
    server.cut()
    server.expire('C1', cutoff)
    await advance(5_000)
    expect(texts(room)).toEqual(Array(n).fill('recent'))
    expect(await browser.stored()).not.toMatch(/old \d/)
  })
})
