import { expect, it } from 'vitest'
import { defaultRules, inEditWindow, may } from '../model/permissions'
import { network, server, settled, useWorkspace, visit } from '../model/testing/fixture'
import { advance } from '../model/testing/page'
import { refusalOf } from './checks'

useWorkspace()

it('refuses only a text that certainly adds a mention of everyone', async () => {
  const { ws } = await visit()
  const refusal = (text: string, previous = '') => refusalOf({ workspace: ws, channelId: 'C1', text, previous })
  expect(refusal('@channel')).toBe('')
  ws.permissions.rules = { ...defaultRules, notify_everyone: 'admins' }
  for (const text of ['@here', 'lunch, @Here.', '<!here>']) expect(refusal(text)).toContain('can’t use @here')
  for (const text of ['`@here`', '@here.now', '@bob']) expect(refusal(text)).toBe('')
  expect(refusal('@here two', '@here one')).toBe('')
})

it('follows a change of the permissions, even if an older response arrives after it', async () => {
  const { ws } = await visit()
  expect(may(ws, 'invite')).toBe(false)
  network().responseMs = 300
  void ws.permissions.load()
  await advance(100)
  await settled(server.emit('U1', { type: 'permissions_changed', permissions: { ...defaultRules, invite: 'members' } }))
  expect(may(ws, 'invite')).toBe(true)
})

it('applies the edit window, even if the clock is behind', async () => {
  const { ws } = await visit()
  const editable = (edit_window_s: number, age: number) => {
    ws.permissions.rules = { ...defaultRules, edit_window_s }
    return inEditWindow(ws, Date.now() - age * 1_000)
  }
  expect([editable(-1, 1e6), editable(60, 59), editable(60, 61), editable(0, -5)]).toEqual([true, true, false, false])
})
