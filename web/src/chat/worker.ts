/**
 * The service worker, which lets the client start offline. Assets have content hashes in their names and are served
 * cache-first. The HTML page is served network-first. Messages are cached by the page, not here. The worker also shows
 * notifications and opens the message when one is clicked.
 */
import type { Way } from './notices'

interface Extended extends Event {
  waitUntil(work: Promise<unknown>): void
}

interface Fetched extends Extended {
  readonly request: Request
  respondWith(answer: Promise<Response>): void
}

interface Clicked extends Extended {
  readonly notification: Notification
}

interface Page {
  focus(): Promise<unknown>
  postMessage(way: Way): void
}

const store = 'parley-1'
const page = '/'
const patienceMs = 2_000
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
  if (e.request.mode === 'navigate') e.respondWith(open(e.request))
  else if (url.pathname.startsWith('/assets/')) e.respondWith(file(e.request))
})
scope.addEventListener('notificationclick', (e: Clicked) => e.waitUntil(lead(e.notification)))

async function lead(notification: Notification): Promise<void> {
  notification.close()
  const way = notification.data as Way
  const [there] = await scope.clients.matchAll({ type: 'window', includeUncontrolled: true })
  if (!there) return void (await scope.clients.openWindow(way.url))
  there.postMessage(way)
  await there.focus()
}

async function install(): Promise<void> {
  const cache = await caches.open(store)
  const answer = await fetch(page, { cache: 'no-cache' })
  const files = [...(await answer.clone().text()).matchAll(/(?:src|href)="(\/[^"]+)"/g)].map((m) => m[1] ?? page)
  await cache.addAll(files)
  await cache.put(page, answer)
  await scope.skipWaiting()
}

/** Fetches the HTML page, falling back to the cache. All routes share one cached page. */
async function open(request: Request): Promise<Response> {
  const cache = await caches.open(store)
  try {
    const answer = await fetch(request, { signal: AbortSignal.timeout(patienceMs) })
    if (!answer.ok) throw new Error(answer.statusText)
    await cache.put(page, answer.clone())
    return answer
  } catch {
    return (await cache.match(page)) ?? fetch(request)
  }
}

async function file(request: Request): Promise<Response> {
  const cache = await caches.open(store)
  const kept = await cache.match(request)
  if (kept) return kept
  const answer = await fetch(request)
  if (answer.ok) {
    await cache.put(request, answer.clone())
    const all = await cache.keys()
    for (const old of all.slice(0, Math.max(0, all.length - filesMax)))
      if (new URL(old.url).pathname !== page) await cache.delete(old)
  }
  return answer
}

export {}
