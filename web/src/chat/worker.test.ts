import { beforeAll, expect, test, vi } from 'vitest'
import app from './index.html?raw'

const html = (body: string, status = 200) => new Response(body, { status, headers: { 'Content-Type': 'text/html' } })

beforeAll(async () => {
  const stored = new Map<unknown, Response>()
  const cache = { put: stored.set.bind(stored), match: (key: unknown) => stored.get(key)?.clone() }
  vi.stubGlobal('caches', { open: () => cache })
  await import('./worker')
})

/** Navigates while the network returns `network`, or is down. Returns undefined if the worker does not intervene. */
function navigate(path: string, network?: Response): Promise<Response> | undefined {
  vi.stubGlobal('fetch', () => (network ? Promise.resolve(network) : Promise.reject(new TypeError('offline'))))
  let response: Promise<Response> | undefined
  const request = { url: location.origin + path, method: 'GET', mode: 'navigate' }
  self.dispatchEvent(
    Object.assign(new Event('fetch'), { request, respondWith: (r: Promise<Response>) => (response = r) }),
  )
  return response
}

test.each([
  ['a redirect', html('', 302)],
  ['an authentication challenge', html('Sign in', 401)],
  ['a login page', html('<div id="app">Sign in</div>')],
  ['another file', Response.json({})],
])('%s reaches the browser and does not replace the cached app', async (_, response) => {
  await navigate('/', html(app))
  expect(await navigate('/other', response)).toBe(response)
  expect(await (await navigate('/'))?.text()).toBe(app)
  expect(await (await navigate('/', html('Bad gateway', 502)))?.text()).toBe(app)
})

test('API documents bypass the worker', () => {
  expect(navigate('/api/v1/openapi.json')).toBeUndefined()
})

/** Delivers a push message, and returns the notification that the worker shows. */
function push(body: string): [string, NotificationOptions] {
  const showNotification = vi.fn()
  vi.stubGlobal('registration', { showNotification })
  self.dispatchEvent(Object.assign(new Event('push'), { data: { json: () => JSON.parse(body) }, waitUntil() {} }))
  return showNotification.mock.lastCall as [string, NotificationOptions]
}

test('a push message shows a notification that opens the message in its account', () => {
  const ids = { id: 'M1', workspace_id: 'W1', user_id: 'U1', channel_id: 'C1', message_id: 'M1' }
  const [title, { body, tag, data }] = push(JSON.stringify({ ...ids, title: 'Bob', body: 'hi', path: '/w/W1/C1/M1' }))
  expect([title, body, tag, data.url]).toEqual(['Bob', 'hi', 'M1', `${location.origin}/w/W1/C1/M1?account=W1.U1`])
})

test.each(['not JSON', 'null', '{"path":"//other.test/"}'])('the push message %s opens the start page', (body) => {
  const [title, { data }] = push(body)
  expect([title, data.url]).toEqual(['Parley', `${location.origin}/`])
})
