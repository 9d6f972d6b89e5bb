/**
 * Manages this browser's Web Push subscriptions. A service worker registration holds one subscription for one VAPID
 * key, and each workspace has its own key, so each account registers the worker under a scope of its own.
 */
import { pushDeviceKey } from './model/device'
import { translatedError } from './model/problem'
import type { Workspace } from './model/types'

/** Browsers wait indefinitely for a push service that they cannot reach. */
const timeoutMs = 20_000

export const scopeOf = (workspace: Workspace) => new URL(`/push/${workspace.id}/`, location.origin).href
const deviceKey = (workspace: Workspace) => pushDeviceKey(workspace.id)
const supported = () => 'serviceWorker' in navigator && 'PushManager' in window

/** Returns the ID under which this browser is registered for push notifications, or ''. */
export function deviceId(workspace: Workspace): string {
  return localStorage.getItem(deviceKey(workspace)) ?? ''
}

/**
 * Subscribes to push messages and registers the subscription with the server, or renews both. It requires the
 * notification permission. If the browser has no push service, `deviceId` is empty afterwards.
 */
export function subscribe(workspace: Workspace): Promise<void> {
  return exclusively(workspace, async () => {
    const { notifications } = workspace
    const known = deviceId(workspace)
    const [{ vapidKey }, devices] = await Promise.all([notifications.load(), known ? notifications.devices() : []])
    // The server removes a device if the push service reports that its subscription has expired.
    const expired = known !== '' && !devices.some((device) => device.id === known)
    const subscription = await withTimeout(subscribeInBrowser(workspace, vapidKey, expired)).catch(() => undefined)
    if (!subscription) return void (expired && localStorage.removeItem(deviceKey(workspace)))
    const id = await notifications.register(subscription.toJSON())
    localStorage.setItem(deviceKey(workspace), id)
    if (known && known !== id && !expired) await notifications.removeDevice(known)
  })
}

async function subscribeInBrowser(workspace: Workspace, vapidKey: string, replace: boolean) {
  // The worker needs the session ID to register a subscription that the browser replaces while no page is open.
  const script = `/worker.js?session=${encodeURIComponent(workspace.session)}`
  const registration = await navigator.serviceWorker.register(script, { scope: scopeOf(workspace) })
  await activated(registration)
  // No page is in this scope, so the browser would rarely check for a new worker.
  void registration.update().catch(() => undefined)
  const key = Uint8Array.from(atob(vapidKey.replaceAll('-', '+').replaceAll('_', '/')), (c) => c.charCodeAt(0))
  const existing = await registration.pushManager.getSubscription()
  const sameKey = String(new Uint8Array(existing?.options.applicationServerKey ?? new ArrayBuffer(0))) === String(key)
  if (existing && sameKey && !replace) return existing
  await existing?.unsubscribe()
  return registration.pushManager.subscribe({ userVisibleOnly: true, applicationServerKey: key })
}

function activated(registration: ServiceWorkerRegistration): Promise<void> {
  const worker = registration.installing ?? registration.waiting
  return new Promise((resolve) => {
    if (registration.active || !worker) return resolve()
    worker.addEventListener('statechange', () => (registration.active || worker.state === 'redundant') && resolve())
  })
}

/**
 * Ends the subscription. It also works offline and after the session has ended: the push service then rejects the next
 * message, and the server removes the device.
 */
export function unsubscribe(workspace: Workspace): Promise<void> {
  return exclusively(workspace, async () => {
    const id = deviceId(workspace)
    localStorage.removeItem(deviceKey(workspace))
    const registration = await navigator.serviceWorker.getRegistration(scopeOf(workspace))
    const own = registration?.scope === scopeOf(workspace) ? registration : undefined
    const online = workspace.status === 'online'
    await Promise.allSettled([
      own && withTimeout(remove(own)),
      id && online && workspace.notifications.removeDevice(id),
    ])
  })
}

async function remove(registration: ServiceWorkerRegistration): Promise<void> {
  for (const notification of await registration.getNotifications()) notification.close()
  // This also ends the registration's subscription.
  await registration.unregister()
}

/** Keeps tabs from changing one subscription concurrently. */
async function exclusively(workspace: Workspace, work: () => Promise<void>): Promise<void> {
  if (supported()) await navigator.locks.request(deviceKey(workspace), work)
}

function withTimeout<R>(work: Promise<R>): Promise<R> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(
      () => reject(translatedError('offline', 'the browser’s push service did not respond')),
      timeoutMs,
    )
    void work.then(resolve, reject).finally(() => clearTimeout(timer))
  })
}
