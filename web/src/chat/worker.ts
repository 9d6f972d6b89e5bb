/**
 * The service worker, which lets the client start offline. Assets have content hashes in their names and are served
 * cache-first. The HTML page is served network-first. Messages are cached by the page, not here. The worker also shows
 * push messages as notifications and opens the message when one is clicked. For push messages, each account registers
 * this script again under its own scope (see push.ts).
 */
import type { NotificationTarget } from './notifications'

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
const networkTimeoutMs = 2_000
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
  if (e.request.method !== 'GET' || url.origin !== location.origin) return
  if (e.request.mode === 'navigate' && !url.pathname.startsWith('/api/')) e.respondWith(open(e.request))
  else if (url.pathname.startsWith('/assets/')) e.respondWith(file(e.request))
})
scope.addEventListener('notificationclick', (e: Clicked) => e.waitUntil(openNotification(e.notification)))
scope.addEventListener('push', (e: Pushed) => e.waitUntil(showPush(payloadOf(e))))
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
  const data: NotificationTarget = { workspaceId, message, url: url.href }
  return scope.registration.showNotification(p.title || 'Parley', {
    body: p.body,
    // A message's notification has the message's ID, as does the one that an open page shows.
    tag: p.id,
    icon: '/icon-192.png',
    data,
  })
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

async function install(): Promise<void> {
  const cache = await caches.open(cacheName)
  const response = await fetch(page, { cache: 'no-cache' })
  if (!(await isApp(response))) throw new Error('the server did not return the app')
  const files = [...(await response.clone().text()).matchAll(/(?:src|href)="(\/[^"]+)"/g)].map((m) => m[1] ?? page)
  await cache.addAll(files)
  await cache.put(page, response)
  await scope.skipWaiting()
}

const isHtml = (response: Response) => !!response.headers.get('Content-Type')?.startsWith('text/html')

/** Distinguishes the app's page from other files and from a proxy's login page. */
async function isApp(response: Response): Promise<boolean> {
  if (!response.ok || response.redirected || !isHtml(response)) return false
  return (await response.clone().text()).includes('<script src="/theme.js">')
}

/**
 * Fetches the HTML page, falling back to the cache if the server is unavailable. Redirects and authentication
 * challenges reach the browser. All routes share one cached page.
 */
async function open(request: Request): Promise<Response> {
  const cache = await caches.open(cacheName)
  try {
    const response = await fetch(request, { signal: AbortSignal.timeout(networkTimeoutMs) })
    if (response.status >= 500) throw new Error(response.statusText)
    if (await isApp(response)) await cache.put(page, response.clone())
    return response
  } catch {
    return (await cache.match(page)) ?? fetch(request)
  }
}

async function file(request: Request): Promise<Response> {
  const cache = await caches.open(cacheName)
  const cached = await cache.match(request)
  if (cached) return cached
  const response = await fetch(request)
  if (response.ok && !response.redirected && !isHtml(response)) {
    await cache.put(request, response.clone())
    const all = await cache.keys()
    for (const old of all.slice(0, Math.max(0, all.length - filesMax)))
      if (new URL(old.url).pathname !== page) await cache.delete(old)
  }
  return response
}

export {}
