import { expect, it } from 'vitest'
import { server, settled, useWorkspace, visit } from './testing/fixture'
import { advance } from './testing/page'

useWorkspace()

it('shows a status in its thread and channel until a reply, an empty status or the timeout', async () => {
  const [root = '', other = ''] = ['why?', 'how?'].map((text) => server.post('C1', 'U1', text).message_id)
  const { ws, room } = await visit()
  const timelines = await settled([room, ws.thread('C1', root), ws.thread('C1', other), ws.open('C2')])
  const shown = () => timelines.map((t) => t.botStatus)
  const set = (status: string) =>
    settled(server.emit('U1', { type: 'thread_status', channel_id: 'C1', thread_root: root, user_id: 'U2', status }))

  await set('is thinking')
  await settled(server.post('C1', 'U2', 'elsewhere'))
  expect(shown()).toEqual(['Bob is thinking', 'Bob is thinking', '', ''])
  await settled(server.post('C1', 'U2', 'because', root))
  expect(shown().join('')).toBe('')

  await set('is thinking')
  await set('')
  expect(room.botStatus).toBe('')

  await set('is thinking')
  await advance(100_000)
  await set('is reading')
  await advance(100_000)
  expect(room.botStatus).toBe('Bob is reading')
  await advance(20_000)
  expect(room.botStatus).toBe('')
})
