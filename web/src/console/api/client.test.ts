import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { Client } from './client'

const other = 'https://control-2.example.net'

/** The state of the node that served the page. */
let own: 'up' | 'down' | 'partitioned'
let client: Client

beforeEach(async () => {
  vi.stubGlobal('fetch', (url: string, { headers }: { headers: Record<string, string> }) => {
    if (url.startsWith(other)) return Promise.resolve(Response.json({ node: 'control-2' }))
    if (own === 'down') return Promise.reject(new TypeError('connection refused'))
    if (own === 'partitioned' && headers['Parley-Consistency'] !== 'stale')
      return Promise.resolve(Response.json({ code: 'unavailable' }, { status: 503 }))
    return Promise.resolve(Response.json({ node: 'control-1', key: 'key' }))
  })
  own = 'up'
  client = new Client()
  client.setNodes([other])
  await client.renewKey()
  own = 'down'
  await client.call('GetStatus', {})
})

afterEach(() => {
  vi.unstubAllGlobals()
})

test('the client returns to the node that served the page once it responds', async () => {
  await client.failBack(false)
  expect(client.failoverNode).toBe(other)
  own = 'up'
  await client.failBack(false)
  expect(client.failoverNode).toBe('')
  expect((await client.call('GetStatus', {})).node).toBe('control-1')
})

test('the client returns to a node without a leader only if it reads stale data anyway', async () => {
  own = 'partitioned'
  await client.failBack(false)
  expect(client.failoverNode).toBe(other)
  await client.failBack(true)
  expect(client.failoverNode).toBe('')
})
