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

/** Stubs the browser's notifications, and returns those that are open. */
function stubNotifications(names = {}) {
  const open = new Map<string, { title: string; tag: string; body: string; silent: boolean; data: { url: string } }>()
  vi.stubGlobal('navigator', { locks: { request: (_: string, work: () => unknown) => work() } })
  Object.assign(caches, { match: async () => Response.json(names) })
  vi.stubGlobal('registration', {
    showNotification: (title: string, options: never) =>
      open.set(options['tag'], { title, ...(options as object) } as never),
    getNotifications: ({ tag = '' } = {}) =>
      [...open.values()].filter((n) => !tag || n.tag === tag).map((n) => ({ ...n, close: () => open.delete(n.tag) })),
  })
  return () => [...open.values()]
}

function deliver(type: 'push' | 'message', data: unknown): Promise<void> {
  return new Promise((waitUntil) => self.dispatchEvent(Object.assign(new Event(type), { data, waitUntil })))
}

const push = (body: string) => deliver('push', { json: () => JSON.parse(body) })
const pushMessage = (id: string, channel_id = 'C1') =>
  push(
    JSON.stringify({
      id,
      workspace_id: 'W1',
      user_id: 'U1',
      channel_id,
      message_id: id,
      title: 'Bob',
      body: `text ${id}`,
      path: `/w/W1/C1/${id}`,
    }),
  )

test('a conversation has one notification, which opens its first message in its account', async () => {
  const shown = stubNotifications({ 'W1.U1': 'Acme' })
  for (const id of ['M1', 'M2', 'M3', 'M4', 'M4']) await pushMessage(id)
  await pushMessage('M5', 'C2')
  expect(shown().map(({ title, body, silent }) => [title, body, silent])).toEqual([
    ['Bob (4) · Acme', 'text M2\ntext M3\ntext M4', true],
    ['Bob · Acme', 'text M5', false],
  ])
  expect(shown()[0]?.data.url).toBe(`${location.origin}/w/W1/C1/M1?account=W1.U1`)
  await deliver('message', { forget: ['M3', 'M4', 'M5'] })
  expect(shown().map(({ title, body }) => [title, body])).toEqual([['Bob (2) · Acme', 'text M1\ntext M2']])
})

test.each(['not JSON', 'null', '{"path":"//other.test/"}'])(
  'the push message %s opens the start page',
  async (body) => {
    const shown = stubNotifications()
    await push(body)
    expect(shown().map(({ title, data }) => [title, data.url])).toEqual([['Parley', `${location.origin}/`]])
  },
)
