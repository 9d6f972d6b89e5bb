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
