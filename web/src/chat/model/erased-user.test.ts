import { expect, it } from 'vitest'
import { server, settled, useWorkspace, visit } from './testing/fixture'

useWorkspace()

it('forgets the name of an erased user, and gives all erased users the same label', async () => {
  const { ws } = await visit()
  const bob = await settled(ws.user('U2'))
  const { name } = bob
  expect(ws.userCache.resolveUser(name)).toBe('U2')

  for (const id of ['U2', 'U3']) {
    const user = { id, name: `deleted-${id}`, display_name: 'Deleted user', erased: true, profile_version: 9 }
    await settled(server.emit('U1', { type: 'user_updated', user }))
  }
  expect([bob.label, ws.user('U3').label]).toEqual(['Deleted user', 'Deleted user'])
  expect(ws.userCache.resolveUser(name)).toBeUndefined()
  expect(JSON.stringify(await ws.userCache.store.all('people'))).not.toContain(name)
})
