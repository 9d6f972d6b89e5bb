import { describe, expect, it, vi } from 'vitest'
import { display } from './testing/display.svelte'
import { server, settled, useWorkspace, visit } from './testing/fixture'

useWorkspace()

describe('users', () => {
  it('are highlighted in mentions even if they were not cached', async () => {
    server.post('C1', 'U1', 'hello @bea, @bob and @nobody')
    const { room } = await visit()
    const view = await settled(display(() => JSON.stringify(room.items[0]?.body).match(/U\d/g)))
    expect(view.value).toEqual(['U3', 'U2'])
    expect(server.requests.filter((r) => r.includes('names='))).toHaveLength(1)
  })

  it('are suggested with the members of the channel first', async () => {
    const { ws } = await visit()
    const names = async (channelId?: string) => (await settled(ws.find('b', { channelId }))).users.map((u) => u.name)
    expect(await names()).toEqual(['bea', 'bob'])
    expect(await names('C1')).toEqual(['bob', 'bea'])
  })

  it('are subscribed to while they are displayed, and catch up after a reconnect', async () => {
    const { ws } = await visit()
    const subscribed = () => [...server.sockets].flatMap((s) => s.subscribed)
    const view = await settled(display(() => [ws.user('U3').label, ws.user('U3').presence]))
    expect([view.value, subscribed()]).toEqual([
      ['Bea', 'online'],
      ['U1', 'U3'],
    ])
    server.users.set('U3', { id: 'U3', name: 'bea', display_name: 'Beatrice', profile_version: 1 })
    await settled(server.cut())
    expect(view.value).toEqual(['Beatrice', 'online'])
    await settled(view.remove())
    expect(subscribed()).toEqual(['U1'])
  })

  it('are shown as unknown until the server returns them', async () => {
    const { ws } = await visit()
    const view = await settled(display(() => ws.user('U9').label))
    expect(view.value).toBe('Unknown user')
    server.users.set('U9', { id: 'U9', name: 'zed', display_name: 'Zed', guest: true })
    await settled(server.cut())
    expect([view.value, ws.user('U9').guest]).toEqual(['Zed', true])
  })

  it('are subscribed to within the limit of the server', async () => {
    const { ws } = await visit()
    await settled(display(() => Array.from({ length: 600 }, (_, i) => ws.user(`X${i}`).presence)))
    expect([...server.sockets][0]?.subscribed).toHaveLength(500)
  })
})

describe('a search', () => {
  it('uses the time zone of the browser', async () => {
    const options = { ...Intl.DateTimeFormat().resolvedOptions(), timeZone: 'Asia/Kolkata' }
    vi.spyOn(Intl, 'DateTimeFormat').mockReturnValue({ resolvedOptions: () => options } as Intl.DateTimeFormat)
    await settled((await visit()).ws.search('on:today'))
    expect(server.requests.at(-1)).toContain('tz=Asia%2FKolkata')
  })

  it('prefers the time zone of the profile', async () => {
    const { ws } = await visit()
    vi.spyOn(ws.me, 'timeZone', 'get').mockReturnValue('Asia/Tokyo')
    await settled(ws.search('on:today'))
    expect(server.requests.at(-1)).toContain('tz=Asia%2FTokyo')
  })

  it('reports an invalid query without the parameter name, as not retryable', async () => {
    const { ws } = await visit()
    await expect(settled(ws.search('from:zed'))).rejects.toMatchObject({ message: 'Unknown user', retryable: false })
  })
})
