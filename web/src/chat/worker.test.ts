import { beforeAll, beforeEach, expect, test, vi } from 'vitest'
import app from './index.html?raw'

const html = (body: string, status = 200) => new Response(body, { status, headers: { 'Content-Type': 'text/html' } })

const stored = new Map<string, Response>()
/** The files that the server has, besides the page. */
let files: Record<string, string>

beforeAll(async () => {
  const cache = {
    put: stored.set.bind(stored),
    delete: stored.delete.bind(stored),
    keys: () => [...stored.keys()],
    match: (key: string) => stored.get(key)?.clone(),
  }
  vi.stubGlobal('caches', { open: () => cache })
  await import('./worker')
})

beforeEach(() => {
  stored.clear()
  files = { '/precache.json': '["/theme.js"]', '/theme.js': 'theme' }
})

/** Sends a request while the network returns `network`, or is down. `done` waits for the worker's background work. */
function send(path: string, network?: Response | Promise<Response>, mode = 'navigate') {
  vi.stubGlobal('fetch', async (what: Request | string) => {
    if (typeof what === 'string') return new Response(files[what], { status: what in files ? 200 : 404 })
    return network ?? Promise.reject(new TypeError('offline'))
  })
  const work: Promise<unknown>[] = []
  const responses: Promise<Response>[] = []
  const request = { url: location.origin + path, method: 'GET', mode }
  const methods = { respondWith: responses.push.bind(responses), waitUntil: work.push.bind(work) }
  self.dispatchEvent(Object.assign(new Event('fetch'), { request, ...methods }))
  const done = async () => {
    while (work.length > 0) await Promise.allSettled(work.splice(0))
  }
  return { response: responses[0], done }
}

/** Returns undefined if the worker does not intervene. */
function navigate(path: string, network?: Response | Promise<Response>): Promise<Response> | undefined {
  const { response, done } = send(path, network)
  return response?.finally(done)
}

/** Navigates to the chat while the server responds only after the worker has. Returns the page that the browser got. */
async function navigateSlowly(late: Response): Promise<string | undefined> {
  let respond: (response: Response) => void = () => undefined
  const { response, done } = send('/w/acme', new Promise((resolve) => (respond = resolve)))
  const text = await (await response)?.text()
  respond(late)
  await done()
  return text
}

test('theme.js loads while the server does not respond', async () => {
  await navigate('/', html(app))
  expect(await (await send('/theme.js', new Promise(() => undefined), 'no-cors').response)?.text()).toBe('theme')
})

test.each<[string, Record<string, string>, boolean]>([
  ['replaces the cached one', { '/precache.json': '["/assets/new.js"]', '/assets/new.js': 'new' }, true],
  ['is ignored if one of its files is missing', { '/precache.json': '["/assets/new.js"]' }, false],
  ['is ignored if the list of files is from another version', {}, false],
])('a new version that arrives late %s', async (_, added, replaces) => {
  const next = app.replace('./main.ts', '/assets/new.js')
  await navigate('/', html(app))
  Object.assign(files, added)
  expect(await navigateSlowly(html(next))).toBe(app)
  expect(await (await navigate('/'))?.text()).toBe(replaces ? next : app)
})

test("a slow proxy's login page reaches the browser on the next navigation", async () => {
  await navigate('/', html(app))
  expect(await navigateSlowly(html('Sign in', 401))).toBe(app)
  const slow = new Promise<Response>((resolve) => setTimeout(() => resolve(html('Sign in', 401)), 600))
  expect((await navigate('/', slow))?.status).toBe(401)
})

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
