import { expect, it } from 'vitest'
import { mergeCopies } from './amend'
import { display } from './testing/display.svelte'
import { message, network, server, settled, useWorkspace, visit } from './testing/fixture'

useWorkspace()

const requests = () => server.requests.filter((r) => r.includes('/thread_participants')).length

it('loads the participants of many threads in batches', async () => {
  for (let n = 0; n < 30; n++) server.post('C1', 'U2', 'reply', server.post('C1', 'U1', `root ${n}`).message_id)
  server.post('C1', 'U1', 'no replies')
  const { room } = await visit()
  const view = await settled(display(() => room.items.map((m) => m.participants.map((user) => user.id).join())))
  expect(view.value).toEqual([...Array<string>(30).fill('U2'), ''])
  expect(requests()).toBe(2)
})

it('adds the author of a new reply without a request, and reloads after a deletion', async () => {
  const root = server.post('C1', 'U1', 'root').message_id
  server.post('C1', 'U2', 'one', root)
  const { room } = await visit()
  const view = await settled(display(() => message(room, 'root').participants.map((user) => user.id)))
  const reply = await settled(server.post('C1', 'U1', 'two', root))
  expect([view.value, requests()]).toEqual([['U1', 'U2'], 1])
  await settled(server.amend.delete(reply))
  expect(view.value).toEqual(['U2'])
})

it('keeps a reply that arrives while the participants are loading', async () => {
  const root = server.post('C1', 'U1', 'root').message_id
  server.post('C1', 'U2', 'one', root)
  const { room } = await visit()
  network().responseMs = 1_500
  const view = await settled(display(() => message(room, 'root').participants.map((user) => user.id)))
  await settled(server.post('C1', 'U1', 'two', root))
  await settled()
  expect(view.value).toEqual(['U1', 'U2'])
})

it('marks a reply that is sent to the channel later', async () => {
  const root = server.post('C1', 'U2', 'root').message_id
  const reply = server.post('C1', 'U2', 'reply', root)
  const { ws } = await visit()
  const thread = await settled(ws.thread('C1', root))
  expect(message(thread, 'reply').broadcast).toBe(false)
  const copy = { ...reply, message_id: 'M-copy', seq: 2, thread_root: null, client_msg_id: 'broadcast' }
  const broadcast_of = { message_id: reply.message_id, thread_root: root }
  await settled(server.append('C1', { type: 'message', channel_id: 'C1', rev: 0, message: { ...copy, broadcast_of } }))
  expect(message(thread, 'reply').broadcast).toBe(true)
  expect(message(ws.open('C1'), 'reply').broadcastOf).toEqual({ rootId: root, replyId: reply.message_id })
  expect(mergeCopies({ ...reply, broadcast: true }, reply).broadcast).toBe(true)
})

it('loads the root of a reply that was also sent to the channel, and follows its deletion', async () => {
  const root = server.post('C1', 'U2', 'root')
  for (let n = 0; n < 120; n++) server.post('C1', 'U2', 'later')
  server.post('C1', 'U2', 'copy').broadcast_of = { message_id: 'R1', thread_root: root.message_id }
  const { room } = await visit()
  const view = await settled(display(() => message(room, 'copy').broadcastRoot?.text))
  expect(view.value).toBe('root')
  await settled(server.amend.delete(root))
  expect(view.value).toBe('')
})
