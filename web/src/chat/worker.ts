/**
 * The service worker, which lets the client start offline. Assets have content hashes in their names and are served
 * cache-first. The HTML page is served network-first, with a short timeout. Messages are cached by the page, not here.
 * The worker also receives what other apps share, shows push messages as notifications and opens the message when one
 * is clicked. For push messages, each account registers this script again under its own scope (see push.ts).
 */
import type { NotificationData, NotificationItem, NotificationTarget, WorkerRequest } from './notifications'

interface Extended extends Event {
  waitUntil(work: Promise<unknown>): void
}

interface Fetched extends Extended {
  readonly request: Request
  respondWith(response: Promise<Response>): void
}

interface Clicked extends Extended {
  readonly notification: Notification
}

interface Pushed extends Extended {
  readonly data: { json(): unknown } | null
}

interface SubscriptionChanged extends Extended {
  readonly oldSubscription?: PushSubscription | null
  readonly newSubscription?: PushSubscription | null
}

/** The body of a push message. See docs/api/notifications.md. */
interface Payload {
  id?: string
  workspace_id?: string
  user_id?: string
  channel_id?: string
  message_id?: string
  thread_root?: string
  title?: string
  body?: string
  path?: string
}

interface Page {
  focus(): Promise<unknown>
  postMessage(target: NotificationTarget): void
}

const cacheName = 'parley-1'
const page = '/'
/** This cache entry exists while a proxy answers in place of the chat, for example with its login page. */
const interceptedKey = '/intercepted'
/** How long a navigation waits for the server before it gets the cached page: for the chat, and for other pages. */
const chatTimeoutMs = 400
const otherTimeoutMs = 2_000
const downloadTimeoutMs = 120_000
/** share/storage.ts repeats these names, because a classic worker cannot import a module. */
const shareCache = 'parley-share'
const sharePath = '/share'
const shareMaxBytes = 200 * 2 ** 20
/** notifications.ts repeats these two. */
const lockName = 'parley-notifications'
const namesCache = 'parley-workspaces'
/** The number of messages that a notification remembers, and the number whose text it shows. */
const itemsMax = 20
const linesMax = 3
const registerTimeoutMs = 20_000
/** Enough for the assets of several client versions. */
const filesMax = 500

const scope = self as unknown as {
  addEventListener(type: string, listen: (e: never) => void): void
  skipWaiting(): Promise<void>
  registration: ServiceWorkerRegistration
  clients: {
    claim(): Promise<void>
    /** Returns the most recently focused windows first. */
    matchAll(which: { type: 'window'; includeUncontrolled: true }): Promise<Page[]>
    openWindow(url: string): Promise<unknown>
  }
}

/** Set only in an account's registration, which controls no page and needs no cache. */
const session = new URLSearchParams(location.search).get('session')

scope.addEventListener('install', (e: Extended) => e.waitUntil(session ? scope.skipWaiting() : install()))
scope.addEventListener('activate', (e: Extended) => e.waitUntil(scope.clients.claim()))
scope.addEventListener('fetch', (e: Fetched) => {
  const url = new URL(e.request.url)
  const { method, mode } = e.request
  if (url.origin !== location.origin) return
  if (method === 'POST' && url.pathname === sharePath) e.respondWith(receiveShare(e.request))
  if (method !== 'GET') return
  if (mode === 'navigate' && !url.pathname.startsWith('/api/')) e.respondWith(open(e, url.pathname))
  else if (/^\/(assets\/|icon[.-]|theme\.js$)/.test(url.pathname)) e.respondWith(file(e, url.pathname))
})
scope.addEventListener('notificationclick', (e: Clicked) => e.waitUntil(openNotification(e.notification)))
scope.addEventListener('push', (e: Pushed) => e.waitUntil(showPush(payloadOf(e))))
scope.addEventListener('message', (e: Extended & { data: WorkerRequest }) =>
  e.waitUntil('show' in e.data ? show(e.data.show) : forget(e.data.forget)),
)
scope.addEventListener('pushsubscriptionchange', (e: SubscriptionChanged) => e.waitUntil(resubscribe(e)))

function payloadOf({ data }: Pushed): Payload {
  try {
    return data?.json() ?? {}
  } catch {
    return {}
  }
}

/** Shows a notification even for an unreadable payload, because browsers end a subscription that shows none. */
function showPush(p: Payload): Promise<void> {
  const workspaceId = `${p.workspace_id}.${p.user_id}`
  const given = new URL(p.path ?? page, location.origin)
  const url = given.origin === location.origin ? given : new URL(page, location.origin)
  // The path is ambiguous if two users are signed in to the same workspace.
  if (p.user_id) url.searchParams.set('account', workspaceId)
  const { message_id: id, channel_id: channelId, thread_root: threadRoot = '' } = p
  const message = id && channelId ? { id, channelId, threadRoot } : undefined
  return show({ id: p.id ?? '', title: p.title || 'Parley', body: p.body ?? '', workspaceId, message, url: url.href })
}

const itemsOf = (notification: Notification | undefined) =>
  (notification?.data as NotificationData | undefined)?.items ?? []

/** Adds a message to its conversation's notification. Each tab and a push message can report the same message. */
async function show(item: NotificationItem): Promise<void> {
  const { workspaceId, message } = item
  const tag = message ? [workspaceId, message.channelId, message.threadRoot].join('/') : item.id
  await navigator.locks.request(lockName, async () => {
    const earlier = tag ? itemsOf((await scope.registration.getNotifications({ tag }))[0]) : []
    const isNew = !earlier.some(({ id }) => id === item.id)
    const items = isNew ? [...earlier, item].sort((a, b) => (a.id < b.id ? -1 : 1)) : earlier
    await display(tag, items.slice(-itemsMax), isNew)
  })
}

async function forget(ids: readonly string[]): Promise<void> {
  await navigator.locks.request(lockName, async () => {
    for (const notification of await scope.registration.getNotifications()) {
      const left = itemsOf(notification).filter(({ id }) => !ids.includes(id))
      if (left.length === itemsOf(notification).length) continue
      if (left.length > 0) await display(notification.tag, left, false)
      else notification.close()
    }
  })
}

async function display(tag: string, items: NotificationItem[], alert: boolean): Promise<void> {
  const [first, last] = [items[0], items.at(-1)]
  if (!first || !last) return
  const names = await caches
    .match('/names', { cacheName: namesCache })
    .then((stored) => stored?.json() as Promise<Record<string, string>> | undefined)
    .catch(() => undefined)
  const count = items.length > 1 ? ` (${items.length}${items.length === itemsMax ? '+' : ''})` : ''
  const title = [last.title + count, names?.[last.workspaceId]].filter(Boolean).join(' · ')
  const body = items
    .slice(-linesMax)
    .map((item) => item.body)
    .join('\n')
  const data: NotificationData = { workspaceId: first.workspaceId, message: first.message, url: first.url, items }
  const options = { body, tag, icon: '/icon-192.png', data, renotify: alert && tag !== '', silent: !alert }
  await scope.registration.showNotification(title, options)
}

/** Registers the subscription that replaces an expired one. If this fails, the next page load subscribes again. */
async function resubscribe({ oldSubscription, newSubscription }: SubscriptionChanged): Promise<void> {
  const subscription =
    newSubscription ?? (oldSubscription && (await scope.registration.pushManager.subscribe(oldSubscription.options)))
  if (!subscription || !session) return
  const { endpoint, keys } = subscription.toJSON()
  await fetch('/api/v1/devices', {
    method: 'POST',
    headers: { 'Content-Type': 'application/json', 'Parley-Session': session },
    body: JSON.stringify({ kind: 'webpush', endpoint, keys }),
    signal: AbortSignal.timeout(registerTimeoutMs),
  })
}

async function openNotification(notification: Notification): Promise<void> {
  notification.close()
  const target = notification.data as NotificationTarget
  const [client] = await scope.clients.matchAll({ type: 'window', includeUncontrolled: true })
  if (!client) return void (await scope.clients.openWindow(target.url))
  client.postMessage(target)
  await client.focus()
}

/** Stores the form that another app has shared, and opens the page, which also reports a missing form. */
async function receiveShare(request: Request): Promise<Response> {
  try {
    await caches.delete(shareCache)
    const body = await request.blob()
    const headers = { 'Content-Type': request.headers.get('Content-Type') ?? '' }
    if (body.size <= shareMaxBytes)
      await (await caches.open(shareCache)).put(sharePath, new Response(body, { headers }))
  } catch {
    // Storage is full or blocked.
  }
  return Response.redirect(`${location.origin}/?share`, 303)
}

async function install(): Promise<void> {
  const response = await download(page)
  if (!(await isApp(response))) throw new Error('the server did not return the app')
  await saveApp(await caches.open(cacheName), response)
  await scope.skipWaiting()
}

const download = (what: Request | string) => fetch(what, { signal: AbortSignal.timeout(downloadTimeoutMs) })

/** Caches a version of the client. The page comes last, so an interrupted download leaves the previous version usable. */
async function saveApp(cache: Cache, response: Response): Promise<void> {
  const files = (await (await download('/precache.json')).json()) as string[]
  const linked = (await response.clone().text()).match(/\/assets\/[^"]+/g) ?? []
  // During an upgrade, the page and the list can come from different releases.
  if (!linked.every((path) => files.includes(path))) throw new Error('precache.json belongs to another version')
  await Promise.all(
    files.map(async (path) => {
      if (path.startsWith('/assets/') && (await cache.match(path))) return
      const downloaded = await download(path)
      if (!isFile(downloaded)) throw new Error(`the server did not return ${path}`)
      await cache.put(path, downloaded)
    }),
  )
  await cache.put(page, response)
  for (const old of (await cache.keys()).slice(0, -filesMax))
    if (![page, ...files].includes(new URL(old.url).pathname)) await cache.delete(old)
}

const isFile = (response: Response) => response.ok && !response.redirected && !isHtml(response)
const isHtml = (response: Response) => !!response.headers.get('Content-Type')?.startsWith('text/html')

/** Distinguishes the app's page from other files and from a proxy's login page. */
async function isApp(response: Response): Promise<boolean> {
  if (!response.ok || response.redirected || !isHtml(response)) return false
  return (await response.clone().text()).includes('<script src="/theme.js">')
}

/**
 * Fetches the HTML page, falling back to the cache if the server is slow or unavailable. A late response still updates
 * the cache. Redirects and authentication challenges reach the browser, late ones on the next navigation. All routes
 * share one cached page.
 */
async function open(e: Fetched, path: string): Promise<Response> {
  const cache = await caches.open(cacheName)
  const isChat = path === page || path.startsWith('/w/')
  const [cached, intercepted] = await Promise.all([cache.match(page), cache.match(interceptedKey)])
  const cachedHtml = await cached?.clone().text()
  const network = download(e.request).then(async (response) => {
    if (response.status >= 500) return cached ?? response
    if (await isApp(response)) {
      e.waitUntil(cache.delete(interceptedKey))
      // If the update fails, the next navigation repeats it.
      if ((await response.clone().text()) !== cachedHtml) e.waitUntil(saveApp(cache, response.clone()))
    } else if (isChat) e.waitUntil(cache.put(interceptedKey, new Response()))
    return response
  })
  if (!cached) return network
  const settled = network.catch(() => cached)
  e.waitUntil(settled)
  const timeoutMs = isChat && !intercepted ? chatTimeoutMs : otherTimeoutMs
  return Promise.race([settled, new Promise<Response>((resolve) => setTimeout(() => resolve(cached), timeoutMs))])
}

async function file(e: Fetched, path: string): Promise<Response> {
  const cache = await caches.open(cacheName)
  const cached = await cache.match(path)
  if (cached) return cached
  const response = await fetch(e.request)
  if (isFile(response)) e.waitUntil(cache.put(path, response.clone()))
  return response
}

export {}
