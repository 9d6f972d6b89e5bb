import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { openFakeApp } from './model/fake.svelte'
import type { Workspace } from './model/types'
import { deviceId, subscribe, unsubscribe } from './push'

type Subscription = { options: PushSubscriptionOptionsInit; toJSON(): { endpoint: string }; unsubscribe(): void }

/** The browser's subscriptions by service worker scope. */
let subscriptions: Map<string, Subscription>
let serviceDown: boolean
let acme: Workspace
let globex: Workspace

beforeEach(() => {
  let count = 0
  subscriptions = new Map()
  serviceDown = false
  localStorage.clear()
  const registration = (scope: string) => ({
    scope,
    active: true,
    update: async () => {},
    getNotifications: async () => [],
    unregister: async () => subscriptions.delete(scope),
    pushManager: {
      getSubscription: async () => subscriptions.get(scope),
      async subscribe(options: PushSubscriptionOptionsInit) {
        if (serviceDown || subscriptions.has(scope)) throw new DOMException('registration failed')
        const endpoint = `endpoint-${++count}`
        const unsubscribe = () => subscriptions.delete(scope)
        return subscriptions.set(scope, { options, toJSON: () => ({ endpoint }), unsubscribe }).get(scope)
      },
    },
  })
  vi.stubGlobal('PushManager', Object)
  vi.stubGlobal('navigator', {
    locks: { request: (_name: string, work: () => unknown) => work() },
    serviceWorker: {
      register: async (_script: string, { scope }: { scope: string }) => registration(scope),
      getRegistration: async (scope: string) => registration(scope),
    },
  })
  const app = openFakeApp({ messages: 0 })
  app.close()
  ;[acme, globex] = app.workspaces as [Workspace, Workspace]
})

afterEach(() => vi.unstubAllGlobals())

/** The fake server uses a device's endpoint as its ID. */
const registered = async (ws: Workspace) =>
  (await ws.notifications.devices()).map((device) => device.id).filter((id) => id.startsWith('endpoint'))

test('each workspace has its own subscription, which a renewal keeps', async () => {
  for (const ws of [acme, globex, acme]) await subscribe(ws)
  expect([await registered(acme), await registered(globex)]).toEqual([['endpoint-1'], ['endpoint-2']])
  await unsubscribe(acme)
  expect([await registered(acme), await registered(globex), subscriptions.size]).toEqual([[], ['endpoint-2'], 1])
})

test('a renewal replaces the subscription if the server has removed it or has a new key', async () => {
  await subscribe(acme)
  await acme.notifications.removeDevice('endpoint-1')
  await subscribe(acme)
  expect(await registered(acme)).toEqual(['endpoint-2'])
  Object.assign(acme.notifications.settings ?? {}, { vapidKey: 'BA-_' })
  await subscribe(acme)
  expect(await registered(acme)).toEqual(['endpoint-3'])
})

test('a browser without a push service stays unregistered', async () => {
  serviceDown = true
  await subscribe(acme)
  expect([deviceId(acme), await registered(acme)]).toEqual(['', []])
})
