/**
 * The service worker, which lets the client start offline. Assets have content hashes in their names and are served
 * cache-first. The HTML page is served network-first. Messages are cached by the page, not here. The worker also shows
 * notifications and opens the message when one is clicked.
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

interface Page {
  focus(): Promise<unknown>
  postMessage(target: NotificationTarget): void
}

const cacheName = 'parley-1'
const page = '/'
const networkTimeoutMs = 2_000
/** Enough for the assets of several client versions. */
const filesMax = 150

const scope = self as unknown as {
  addEventListener(type: string, listen: (e: never) => void): void
  skipWaiting(): Promise<void>
  clients: {
    claim(): Promise<void>
    /** Returns the most recently focused windows first. */
    matchAll(which: { type: 'window'; includeUncontrolled: true }): Promise<Page[]>
    openWindow(url: string): Promise<unknown>
  }
}

scope.addEventListener('install', (e: Extended) => e.waitUntil(install()))
scope.addEventListener('activate', (e: Extended) => e.waitUntil(scope.clients.claim()))
scope.addEventListener('fetch', (e: Fetched) => {
  const url = new URL(e.request.url)
  if (e.request.method !== 'GET' || url.origin !== location.origin) return
  if (e.request.mode === 'navigate' && !url.pathname.startsWith('/api/')) e.respondWith(open(e.request))
  else if (url.pathname.startsWith('/assets/')) e.respondWith(file(e.request))
})
scope.addEventListener('notificationclick', (e: Clicked) => e.waitUntil(openNotification(e.notification)))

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
