import { expect, it } from 'vitest'
import { advance } from '../model/testing/page'
import { network, server, useWorkspace, visit } from '../model/testing/fixture'
import { confirmationFor, postedBy } from './checks'

useWorkspace()

it('confirms a mention of everyone for the channel that receives it', async () => {
  const others = ['U4', 'U5', 'U6', 'U7', 'U8']
  for (const id of others) server.user(id, id.toLowerCase(), id)
  server.channel('C3', 'all', ['U1', ...others])
  const { ws } = await visit()
  const confirms = (channelId: string, name: string, text: string) =>
    !!confirmationFor(postedBy({ name, text }, ws, channelId))
  for (const name of ['msg', 'dm', 'remind']) {
    expect(confirms('C1', name, '#All @channel hi')).toBe(true)
    expect(confirms('C3', name, '#general @channel hi')).toBe(false)
  }
  expect(confirms('C3', 'me', 'greets @here')).toBe(true)
  expect(confirms('C3', 'msg', '@bob use @channel')).toBe(false)

  const edit = { workspace: ws, channelId: 'C3', text: '@channel hi' }
  expect(confirmationFor({ ...edit, previous: '@here hi' })).toBeDefined()
  expect(confirmationFor({ ...edit, previous: '@channel ho' })).toBeUndefined()
})

it('checks the mentions of a message that was queued offline', async () => {
  const { room } = await visit()
  network().down = true
  for (const socket of [...server.sockets]) socket.end()
  await advance(10_000)
  room.post('@bea checkout is down')
  await advance(60_000)
  network().down = false
  await advance(60_000)
  expect(room.nonMembers.map((user) => user.name)).toEqual(['bea'])
})
