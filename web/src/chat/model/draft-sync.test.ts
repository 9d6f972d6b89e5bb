import { describe, expect, it } from 'vitest'
import { network, server, settled, useWorkspace, visit } from './testing/fixture'
import { advance } from './testing/page'

useWorkspace()

const remote = () => server.account('U1').drafts
const uploads = () => server.requests.filter((r) => r.startsWith('PUT /api/v1/drafts')).length

/** Returns a page whose draft the server has stored. */
async function withDraft(text: string) {
  const page = await visit()
  page.room.draft = text
  await advance(3_000)
  expect(remote().text('C1')).toBe(text)
  return page
}

async function offline(work: () => unknown) {
  network().down = true
  server.cut()
  await advance(100)
  await settled(work())
  await advance(5_000)
  network().down = false
  await advance(60_000)
}

describe('a draft', () => {
  it('is uploaded once after a pause, and not at all if it is sent before', async () => {
    const { room } = await visit()
    for (const text of ['o', 'ok', '', 'h', 'he', 'hey']) await settled((room.draft = text))
    expect(uploads()).toBe(0)
    await advance(60_000)
    expect([uploads(), remote().text('C1')]).toEqual([1, 'hey'])
  })

  it('follows another device, also in a channel that is not open', async () => {
    const { ws, room } = await withDraft('from the laptop')
    await settled([remote().save('C1', 'from the phone'), remote().save('C2', 'plan')])
    expect([room.draft, ws.channel('C2')?.hasDraft]).toEqual(['from the phone', true])
    await settled(remote().save('C1', ''))
    expect([room.draft, ws.draftList.map((d) => d.text), uploads()]).toEqual(['', ['plan'], 1])
  })

  it('is not replaced while the user types', async () => {
    const { ws, room } = await withDraft('one')
    room.draft = 'one two'
    remote().save('C1', 'from the phone')
    await advance(60_000)
    expect([room.draft, remote().text('C1'), ws.draftList[0]?.localOnly]).toEqual(['one two', 'from the phone', true])
    room.draft = 'one two three'
    await advance(3_000)
    expect([remote().text('C1'), ws.draftList[0]?.localOnly]).toEqual(['one two three', false])
  })

  it('stays deleted if it is sent during its upload', async () => {
    const { room } = await visit()
    network().responseMs = 1_500
    room.draft = 'hello'
    await advance(2_500)
    room.draft = ''
    await advance(60_000)
    expect([room.draft, remote().text('C1'), uploads()]).toEqual(['', '', 2])
  })

  it('stays deleted if another device sends it after the page closed during its upload', async () => {
    const { app, room } = await visit()
    network().responseMs = 1_500
    room.draft = 'hello'
    await advance(2_500)
    app.close()
    network().responseMs = 0
    expect(remote().text('C1')).toBe('hello')
    await advance(5_000)
    remote().save('C1', '')
    const reopened = await visit()
    await advance(60_000)
    expect([reopened.room.draft, remote().text('C1')]).toEqual(['', ''])
  })

  it('is uploaded or deleted after an outage', async () => {
    const { ws, room } = await withDraft('sent offline')
    await offline(() => {
      room.draft = ''
      ws.open('C2').draft = 'written offline'
    })
    expect([room.draft, remote().text('C1'), remote().text('C2')]).toEqual(['', '', 'written offline'])
  })

  it('disappears if another device sent it during an outage', async () => {
    const { room } = await withDraft('hello')
    await offline(() => remote().save('C1', ''))
    expect([room.draft, remote().text('C1')]).toEqual(['', ''])
  })

  it('is uploaded again if the server has lost it', async () => {
    const { room } = await withDraft('hello')
    await offline(() => remote().all.clear())
    expect([room.draft, remote().text('C1')]).toEqual(['hello', 'hello'])
  })

  it('stays on the device if it is too long', async () => {
    const { ws, room } = await withDraft('short')
    room.draft = 'x'.repeat(8_000)
    await advance(120_000)
    expect([room.draft.length, ws.draftList[0]?.localOnly, uploads()]).toEqual([8_000, true, 2])
    await settled((room.draft = ''))
    expect(remote().text('C1')).toBe('')
  })

  it('is not changed by a second tab that has missed the edits of the first', async () => {
    const second = await visit()
    const { room } = await withDraft('hello')
    await advance(60_000)
    expect([room.draft, second.room.draft, remote().text('C1')]).toEqual(['hello', 'hello', 'hello'])
  })

  it('stays on the server when the user signs out', async () => {
    const { app, ws } = await withDraft('secret')
    await settled(app.signOut(ws.id))
    await advance(60_000)
    expect([remote().text('C1'), JSON.stringify({ ...localStorage }).includes('secret')]).toEqual(['secret', false])
  })
})
