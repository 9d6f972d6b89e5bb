import { afterEach, expect, test, vi } from 'vitest'
import { openFakeApp } from './model/fake.svelte'
import type { Notice, Workspace } from './model/types'
import type { Navigation } from './navigation.svelte'
import { closeObsolete, watchNotifications, type NotificationItem } from './notifications'

afterEach(() => {
  vi.unstubAllGlobals()
  vi.useRealTimers()
})

/** Delivers a direct message to a background tab. Returns the notifications and whether the user is prompted. */
async function deliver(prepare?: (workspace: Workspace) => Promise<void>, permission = 'granted') {
  const shown: string[] = []
  const postMessage = ({ show }: { show: NotificationItem }) => shown.push(`${show.title}: ${show.body}`)
  const serviceWorker = Object.assign(new EventTarget(), { getRegistration: async () => ({ active: { postMessage } }) })
  vi.stubGlobal('navigator', { serviceWorker })
  vi.stubGlobal('Notification', { permission })
  vi.spyOn(document, 'hasFocus').mockReturnValue(false)

  const app = openFakeApp({ messages: 1 })
  app.close()
  const workspace = app.workspaces[0] as Workspace
  await workspace.account.setPreferences({ notices: 'mentions' })
  await prepare?.(workspace)
  const onNotice = vi.spyOn(workspace, 'onNotice')
  const nav = { app, linkTo: () => '' } as unknown as Navigation
  watchNotifications(nav)
  const { channel, items } = workspace.open('DU0001')
  onNotice.mock.lastCall?.[0]({ kind: 'direct', channel, message: items[0] } as Notice)
  await new Promise((resolve) => setTimeout(resolve))
  return { shown, prompted: !!nav.missed }
}

test('a direct message shows a notification', async () => {
  expect(await deliver()).toEqual({ shown: ['Bob sent you a message: Do you have a minute?'], prompted: false })
})

test.each<[string, (workspace: Workspace) => Promise<void>]>([
  ['muting', (workspace) => workspace.mute('DU0001', true)],
  ['do not disturb', ({ account }) => account.snooze(Date.now() + 3_600_000)],
  ['the preference', ({ account }) => account.setPreferences({ notices: 'none' })],
])('%s suppresses notifications', async (_name, prepare) => {
  expect(await deliver(prepare)).toEqual({ shown: [], prompted: false })
})

test('a workspace can hide the text', async () => {
  const { shown } = await deliver((workspace) => workspace.notifications.setHideText(true))
  expect(shown).toEqual(['Bob sent you a message: New message'])
})

test('a new browser asks for permission although the account has notifications turned on', async () => {
  expect(await deliver(undefined, 'default')).toEqual({ shown: [], prompted: true })
})

test('a burst of events reads the permission once', () => {
  vi.useFakeTimers()
  const get = vi.fn(() => 'denied')
  vi.stubGlobal('Notification', Object.defineProperty({}, 'permission', { get }))
  for (let n = 0; n < 100; n++) closeObsolete([])
  vi.runAllTimers()
  expect(get).toHaveBeenCalledOnce()
})
