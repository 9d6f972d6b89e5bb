import { describe, expect, it } from 'vitest'
import { server, settled, useWorkspace, visit } from './testing/fixture'

useWorkspace()

const lockRequests = () => server.requests.filter((r) => r.includes('/admin/lock'))

function lock(admin: boolean) {
  server.timeline++
  server.lock = { locked: true, loss: { cause: 'restore', until_ts: '2026-03-02T08:00:00Z' } }
  Object.assign(server.users.get('U1') ?? {}, { admin })
}

describe('after a forced failover or a restore', () => {
  it('a stored read position does not hide the earlier one of the server', async () => {
    server.mark('C2', 'U1', server.post('C2', 'U2', 'read before the loss').message_id)
    const before = await visit()
    expect(before.ws.channel('C2')?.unread).toBe(0)
    await settled(before.app.close())
    server.room('C2').read.delete('U1')
    server.timeline++
    expect((await visit()).ws.channel('C2')?.unread).toBe(1)
  })

  it('an admin sees the lock and can end it', async () => {
    lock(true)
    const { ws } = await visit()
    await settled(ws.recovery?.load())
    expect(ws.recovery?.unreviewed).toEqual({ cause: 'restore', until: Date.parse('2026-03-02T08:00:00Z') })
    await settled(ws.recovery?.unlock())
    expect([ws.recovery?.unreviewed, server.lock.locked]).toEqual([undefined, false])
  })

  it('a member does not request the lock', async () => {
    lock(false)
    await settled((await visit()).ws.recovery?.load())
    expect(lockRequests()).toEqual([])
  })
})

it('a reset of the channel list removes the channels that the user has lost', async () => {
  const { ws } = await visit()
  server.room('C2').members.delete('U1')
  await settled(server.emit('U1', { type: 'reset', channel_id: '@user', rev: 1 }))
  expect(ws.channels.map((c) => c.id)).toEqual(['C1'])
})
