import type { Browser, BrowserContext, Worker } from 'playwright-core'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { Cluster, until } from './cluster'
import { PushService } from './push-service'
import { openBrowser, User } from './user'

const cluster = new Cluster()
const service = new PushService()
const timeout = 30_000
let browser: Browser

beforeAll(async () => {
  await Promise.all([cluster.start('--allow-private-push'), service.open(), openBrowser().then((b) => (browser = b))])
})

afterAll(async () => {
  await browser?.close()
  service.close()
  await cluster.stop()
})

/** Waits for the push message that contains the text. */
async function received(text: string) {
  const find = () => service.received.find((m) => m.text.includes(text))
  await until(`the push service receives "${text}"`, timeout, () => !!find())
  return find() as { text: string; vapidKey: string }
}

/**
 * Counts the notifications that a worker has finished showing. Chromium drops a notification if
 * getNotifications runs while it is being shown, so a test must wait for the count before it lists them.
 */
async function countShown(target: Pick<Worker, 'evaluate'>) {
  await target.evaluate(() => {
    const counter = Object.assign(self, { shownCount: 0 })
    const show = ServiceWorkerRegistration.prototype.showNotification
    ServiceWorkerRegistration.prototype.showNotification = async function (...args) {
      await show.apply(this, args)
      counter.shownCount++
    }
  })
  return () => target.evaluate(() => (self as unknown as { shownCount: number }).shownCount)
}

/** Returns functions that deliver a push message to the account's service worker, and list its notifications. */
async function connect(context: BrowserContext, origin: string) {
  const devtools = await context.newCDPSession(await context.newPage())
  let registrationId = ''
  devtools.on('ServiceWorker.workerRegistrationUpdated', ({ registrations }) => {
    registrationId ||= registrations.find((r) => r.scopeURL.includes('/push/'))?.registrationId ?? ''
  })
  await devtools.send('ServiceWorker.enable')
  await until('Chromium reports the registration', timeout, () => registrationId !== '')
  const worker = () => context.serviceWorkers().findLast((w) => w.url().includes('session=')) as Worker
  return {
    worker,
    deliver: (data: string) => devtools.send('ServiceWorker.deliverPushMessage', { origin, registrationId, data }),
    shown: () =>
      worker().evaluate(async () => {
        const { registration } = self as unknown as { registration: ServiceWorkerRegistration }
        const all = await registration.getNotifications()
        return all.map(({ body, data }) => ({ body, url: data.url as string })).sort((a, b) => (a.url < b.url ? -1 : 1))
      }),
  }
}

test('a mention reaches a closed tab by Web Push, also after a move', async () => {
  const origin = cluster.edge('eu')
  const ann = await User.create(browser)
  await ann.context.grantPermissions(['notifications'], { origin })
  await service.install(ann.context)
  await ann.signIn(await cluster.link('ann'))
  await ann.page.getByRole('button', { name: 'Menu' }).click()
  await ann.page.getByRole('menuitem', { name: 'Notifications' }).click()
  await ann.page.getByRole('switch', { name: /in this browser/ }).click()
  await ann.page.getByText('This browser', { exact: true }).waitFor()
  await ann.page.getByRole('button', { name: 'Send test notification' }).click()
  await ann.page.getByText('Chrome, Linux: sent').waitFor()
  const key = Buffer.from(await ann.page.evaluate(() => localStorage.getItem('test.vapid') ?? ''), 'base64')
  const { worker, deliver, shown } = await connect(ann.context, origin)
  await ann.page.close()
  await until('the server sees Ann as offline', timeout, async () => {
    const { users } = await cluster.request<{ users: { user_id: string; status: string }[] }>('bob', 'presence')
    return !users.some((u) => u.user_id === cluster.user('ann').id && u.status === 'online')
  })

  await cluster.post('bob', 'random', ['@ann the build is red'])
  const first = await received('the build is red')
  await cluster.move(cluster.info.workspaces[0]?.cell === 'us-1' ? 'eu-1' : 'us-1')
  await cluster.post('bob', 'random', ['@ann it is green again'])
  const second = await received('it is green again')
  expect([first.vapidKey, second.vapidKey]).toEqual([key.toString('base64url'), key.toString('base64url')])

  // The conversation has one notification, and the repeat adds nothing to it.
  const count = await countShown(worker())
  for (const { text } of [first, first, second]) await deliver(text)
  await expect.poll(count).toBe(3)
  const bodies = async () => (await shown()).map((n) => n.body)
  await expect.poll(bodies).toEqual(['@ann the build is red\n@ann it is green again'])

  const page = await ann.context.newPage()
  await page.goto((await shown())[0]?.url ?? '')
  const message = page.getByRole('article').filter({ hasText: 'the build is red' })
  await message.hover()
  await message.getByRole('button', { name: 'More actions' }).click()
  await page.getByRole('menuitem', { name: 'Why was I' }).click()
  await page.getByText('The message mentions you.').waitFor()
  await page.keyboard.press('Escape')

  await page.getByRole('button', { name: 'Menu' }).click()
  await page.getByRole('menuitem', { name: 'Sign out' }).click()
  await page.getByRole('dialog').getByRole('button', { name: 'Sign out' }).click()
  await page.getByRole('heading', { name: /^Sign in to / }).waitFor()
  expect((await cluster.request<{ devices: unknown[] }>('ann', 'devices')).devices).toEqual([])
  const scopes = await page.evaluate(async () => (await navigator.serviceWorker.getRegistrations()).map((r) => r.scope))
  expect(scopes.filter((scope) => scope.includes('/push/'))).toEqual([])
  expect(ann.errors).toEqual([])
})

test('notification settings reach the server and apply to an open page', async () => {
  const ann = await User.create(browser)
  await ann.context.grantPermissions(['notifications'], { origin: cluster.edge('eu') })
  await service.install(ann.context)
  await ann.signIn(await cluster.link('ann'))
  const { page } = ann
  const openMenu = async (name: string) => {
    await page.getByRole('button', { name: 'Menu' }).click()
    await page.getByRole('menuitem', { name }).click()
  }
  await openMenu('Notifications')
  await page.getByRole('switch', { name: /in this browser/ }).click()
  await page.getByText('This browser', { exact: true }).waitFor()
  await page.getByLabel('Keywords').fill(' outage,,on call ')
  await page.keyboard.press('Escape')
  await openMenu('Workspace settings')
  await page.getByRole('switch', { name: /^Hide message text/ }).click()
  await page.getByRole('button', { name: 'Back to chat' }).click()
  await ann.open('random')
  await page.getByTitle('Channel details').click()
  await ann.pane.getByLabel('Notify me about').selectOption('none')
  await ann.pane.getByRole('switch', { name: /^Incident channel/ }).click()

  const random = cluster.info.workspaces[0]?.channels.find((c) => c.name === 'random')?.id
  const saved = (path: string) => expect.poll(() => cluster.request('ann', path))
  await saved('notifications/settings').toMatchObject({ keywords: ['outage', 'on call'], hide_text: true })
  await saved(`channels/${random}/notifications`).toEqual({ level: 'none', incident: true })

  await page.evaluate(() => navigator.serviceWorker.ready)
  await ann.blur()
  await cluster.post('bob', 'random', ['@ann an outage'])
  await cluster.post('bob', 'general', ['Who is on call?'])
  await expect.poll(() => ann.notifications()).toEqual([['bob in #general', 'New message']])
  expect(ann.errors).toEqual([])
})
