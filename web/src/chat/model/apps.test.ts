import { expect, it, vi } from 'vitest'
import { AppsModel } from './apps.svelte'
import { server, settled, useWorkspace, visit } from './testing/fixture'
import type { HttpClient } from './types'

useWorkspace()

it('reloads the list once for bots that are not in it', async () => {
  const get = vi.fn().mockResolvedValue({ apps: [{ id: 'U7', name: 'Pager' }] })
  const apps = new AppsModel({ api: { get } as unknown as HttpClient })
  const names = () => ['U7', 'U8', 'U9'].map((id) => apps.of({ id, bot: true })?.name)
  await settled(names())
  expect(await settled(names())).toEqual(['Pager', undefined, undefined])
  expect(get).toHaveBeenCalledOnce()
})

it('removes the ephemeral message that a response replaces or deletes', async () => {
  const { ws, room } = await visit()
  const receive = async (ephemeral_id: string, text: string, replaces?: string) => {
    const ts = new Date().toISOString()
    server.emit('U1', { type: 'ephemeral', channel_id: 'C1', user_id: 'U2', ts, ephemeral_id, text, replaces })
    await settled()
    return ws.commands.ephemerals(room).map((message) => message.text)
  }
  await receive('E1', 'question')
  await receive('E2', 'other')
  expect(await receive('E3', 'answer', 'E1')).toEqual(['other', 'answer'])
  expect(await receive('E4', '', 'E3')).toEqual(['other'])
})
