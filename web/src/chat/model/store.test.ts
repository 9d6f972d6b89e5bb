import 'fake-indexeddb/auto'
import { openDB } from 'idb'
import { describe, expect, it, vi } from 'vitest'
import { deleteStore, openStore, tables } from './store'
import { network, server, settled, useWorkspace, visit } from './testing/fixture'
import { advance } from './testing/page'

describe('the database', () => {
  it('drops the cached messages of version 1 and keeps everything else', async () => {
    const old = await openDB('upgrade', 1, {
      upgrade: (db) => tables.forEach((t) => void db.createObjectStore(t, { keyPath: 'id' }).put({ id: t })),
    })
    old.close()
    const store = await openStore('upgrade')
    const rows = await Promise.all(tables.map((t) => store.all(t)))
    expect(rows.flat().map((r) => r.id)).toEqual(['channels', 'people', 'outbox'])
  })

  it('reopens after the browser has closed it', async () => {
    const open = vi.spyOn(indexedDB, 'open')
    const store = await openStore('closed')
    const request = open.mock.results[0]?.value as IDBOpenDBRequest
    request.result.close()
    await store.transact([], () => ({ put: [['outbox', { id: 'post' }]] }))
    expect(await (await openStore('closed')).all('outbox')).toEqual([{ id: 'post' }])
  })

  it('is not recreated after another tab has signed out', async () => {
    const store = await openStore('deleted')
    await deleteStore('deleted')
    await expect(store.all('outbox')).rejects.toThrow('closed')
    expect((await indexedDB.databases()).map((db) => db.name)).not.toContain('deleted')
  })

  it('deletes by prefix before it writes', async () => {
    const store = await openStore('prefix')
    await store.transact([], () => ({ put: ['C1/a', 'C10/a'].map((id) => ['tails', { id }]) }))
    await store.transact([], () => ({ dropPrefix: [['tails', 'C1/']], put: [['tails', { id: 'C1/b' }]] }))
    expect(await store.all('tails')).toEqual([{ id: 'C1/b' }, { id: 'C10/a' }])
  })
})

describe('while the database fails, posts', () => {
  useWorkspace()

  async function withoutDatabase() {
    const page = await visit()
    for (const method of ['get', 'all', 'transact'] as const)
      vi.spyOn(page.ws.store, method).mockRejectedValue(new Error('closed'))
    return page
  }
  const posted = () => server.room('C1').messages.map((m) => m.text)

  it('are sent in order', async () => {
    const { ws, room } = await withoutDatabase()
    await settled(['one', 'two'].map((text) => room.post(text)))
    expect([posted(), ws.unsent]).toEqual([['one', 'two'], []])
  })

  it('are queued offline, and stored with the next write that succeeds', async () => {
    const { app, room } = await withoutDatabase()
    network().down = true
    server.cut()
    await settled(room.post('one'))
    vi.restoreAllMocks()
    await settled(room.post('two'))
    app.close()
    network().down = false
    await visit()
    await advance(5_000)
    expect(posted()).toEqual(['one', 'two'])
  })
})
