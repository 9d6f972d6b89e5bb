import { expect, it } from 'vitest'
import { server, settled, useWorkspace, visit } from './testing/fixture'

useWorkspace()

it('counts the user’s scheduled message as unread only if it names the user', async () => {
  const { ws } = await visit('C2')
  server.post('C1', 'U1', '@ann typed')
  await settled(server.post('C1', 'U1', '@channel good morning', '', 'scheduled:a:1'))
  expect([ws.unread, ws.mentions]).toEqual([0, 0])
  await settled(server.post('C1', 'U1', 'Reminder: @ann pay', '', 'scheduled:b:1'))
  expect([ws.unread, ws.mentions]).toEqual([1, 1])
})
