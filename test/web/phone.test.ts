import { join } from 'node:path'
import type { Browser, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest'
import { defects } from './axe'
import { Cluster } from './cluster'
import { MobileNetwork, type Condition } from './mobile-network'
import { draftOf, openBrowser, User } from './user'

const cluster = new Cluster()
const phone = { width: 390, height: 844 }
let browser: Browser
let network: MobileNetwork
let ann: User
let page: Page

const button = (name: string | RegExp) => page.getByRole('button', { name }).first()
const start = (path = '/') => page.goto(network.url + path, { waitUntil: 'commit' })
const stored = (text: string) => expect.poll(() => ann.storedData()).toContain(text)
const post = (channel: string, text: string) => cluster.request('bob', `channels/${channel}/messages`, { text })

async function setNetwork(condition: Condition): Promise<void> {
  network.set(condition)
  await ann.context.setOffline(condition === 'offline')
}

/** Creates a private channel of Bob's with one message, and adds Ann. */
async function createChannel(name: string): Promise<string> {
  const { id } = await cluster.request<{ id: string }>('bob', 'channels', { name, private: true })
  await post(id, `Welcome to ${name}`)
  await cluster.request('bob', `channels/${id}/members`, { user_ids: [cluster.user('ann').id] })
  return id
}

async function checkScreen(name: string): Promise<void> {
  expect.soft(await defects(page, `${name}-phone`)).toEqual([])
  if (!process.env.SHOTS) return
  await page.setViewportSize({ width: 1280, height: 800 })
  expect.soft(await defects(page, `${name}-desktop`)).toEqual([])
  await page.setViewportSize(phone)
}

/** Submits the form that the manifest describes, as the browser does for the system's share sheet. */
async function share(text: string, files: string[]): Promise<void> {
  const manifest = await fetch(`${network.edge}/manifest.webmanifest`)
  const { action, method, enctype, params } = (await manifest.json()).share_target
  await page.goto('about:blank')
  await page.setContent(`<form action="${network.url}${action}" method="${method}" enctype="${enctype}">
    <input name="${params.text}" value="${text}"><input type="file" name="${params.files[0].name}"><button>Share</button>`)
  await page.locator('[type=file]').setInputFiles(files)
  await button('Share').tap()
}

beforeAll(async () => {
  await Promise.all([cluster.start('--regions', 'eu', '--cells', '1'), openBrowser().then((b) => (browser = b))])
  network = await new MobileNetwork(cluster.edge('eu')).open()
  ann = await User.create(browser, { viewport: phone, hasTouch: true, isMobile: true, reducedMotion: 'reduce' })
  page = ann.page
  await page.goto(await cluster.link('ann', 'eu', network.url))
  await button(/^Sign in to /).tap()
  await page.evaluate(() => navigator.serviceWorker.ready.then(() => undefined))
  // A phone can evict the HTTP cache at any time, so the worker must have every file.
  await (await ann.context.newCDPSession(page)).send('Network.clearBrowserCache')
})

afterEach(async () => {
  await setNetwork('good')
  expect(ann.errors.splice(0)).toEqual([])
})

afterAll(async () => {
  await browser?.close()
  network?.close()
  await cluster.stop()
})

test.each(['silent', 'slow', 'offline'] as const)(
  'the app starts from its cache when the network is %s',
  async (name) => {
    const id = await createChannel(name)
    await start(`/w/acme/${id}`)
    await stored(`Welcome to ${name}`)
    await stored(`"name":"${name}"`)
    await page.goto('about:blank')
    await setNetwork(name)
    await post(id, 'Posted meanwhile')
    await start(`/w/acme/${id}`)
    const shownAt = await page.waitForFunction(() => document.querySelector('article') && performance.now())
    console.log(`${name} network: cached messages after ${Math.round(Number(await shownAt.jsonValue()))} ms`)
    await ann.sees(`Welcome to ${name}`)
    if (name !== 'slow') {
      expect(network.received).toBe(0)
      await setNetwork('good')
    }
    await ann.sees('Posted meanwhile')
  },
)

test.each(['silent', 'offline'] as const)(
  'unopened conversations are readable when the network is %s',
  async (name) => {
    await start()
    const id = await createChannel(`plans-${name}`)
    await ann.channel(`plans-${name}`).waitFor()
    const direct = await cluster.request<{ id: string }>('bob', 'dms', { user_ids: [cluster.user('ann').id] })
    await post(direct.id, `Are you ${name}?`)
    await post(id, `@ann please review the ${name} plan`)
    for (const text of [`Are you ${name}?`, `the ${name} plan`, `"name":"plans-${name}"`, '"kind":"dm"'])
      await stored(text)
    await setNetwork(name)
    await start()
    await page.getByRole('link', { name: /^Bob/i }).tap()
    await ann.sees(`Are you ${name}?`)
    await button(/^Back to channels/).tap()
    await button(/^Mentions/).tap()
    await page.getByText(`the ${name} plan`).waitFor()
    await page.getByText(/You are offline|Connection lost/).waitFor()
    if (name === 'offline') await checkScreen('offline-mentions')
    await page.getByRole('link', { name: `#plans-${name}` }).tap()
    await page.getByRole('article').getByText(`the ${name} plan`).waitFor()
    await page.getByText('Earlier messages need a connection').waitFor()
    if (name === 'offline') await checkScreen('offline-channel')
    expect([network.received, await page.getByText('cannot reach the server').count()]).toEqual([0, 0])
    await setNetwork('good')
    await ann.sees(`Welcome to plans-${name}`)
    const counts = () => cluster.request<{ channels: { channel_id: string; unread_count: number }[] }>('ann', 'unread')
    await expect.poll(async () => (await counts()).channels.find((c) => c.channel_id === id)?.unread_count).toBe(0)
  },
)

test('refused offline messages leave a notice, and their text in Drafts', async () => {
  const [archived, removed] = [await createChannel('launch'), await createChannel('budget')]
  await start()
  await ann.channel('budget').waitFor()
  await setNetwork('offline')
  for (const name of ['launch', 'budget']) {
    await ann.channel(name).tap()
    await ann.composer.fill(`My notes on the ${name}`)
    await button(/^Send$/).tap()
    await button(/^Back to channels/).tap()
  }
  await page.getByText(/when you are online with Parley open\.\s+2 unsent messages/).waitFor()
  const headers = { Authorization: `Bearer ${cluster.user('bob').token}`, 'Content-Type': 'application/json' }
  const channels = `${cluster.edge('eu')}/api/v1/channels`
  await fetch(`${channels}/${archived}`, { method: 'PATCH', headers, body: '{"archived":true}' })
  await fetch(`${channels}/${removed}/members/${cluster.user('ann').id}`, { method: 'DELETE', headers })
  await setNetwork('good')
  await page.getByText('2 messages couldn’t be sent').waitFor()

  await start()
  await page.getByText('2 messages couldn’t be sent').waitFor()
  await setNetwork('offline')
  expect(await page.getByText('You are offline').innerText()).not.toContain('unsent')
  await checkScreen('failed-notice')
  await button(/^Review$/).tap()
  await ann.sees('My notes on the budget')
  await checkScreen('failed-drafts')
  for (const name of ['launch', 'budget']) {
    await page
      .getByRole('listitem')
      .filter({ hasText: `My notes on the ${name}` })
      .getByText('Discard')
      .tap()
    await page.getByRole('dialog').getByRole('button', { name: 'Discard' }).tap()
  }
  await expect.poll(() => ann.storedData()).not.toContain('My notes')
})

test('shared text and photos are added to the chosen draft, and only the user sends them', async () => {
  const id = await createChannel('photos')
  const history = async () => JSON.stringify(await cluster.request('bob', `channels/${id}/messages`))
  await start(`/w/acme/${id}`)
  await ann.composer.fill('Look:')
  await stored('"name":"photos"')
  await setNetwork('silent')
  await share('Our new logo', [join(import.meta.dirname, '../../web/src/chat/public/icon-192.png')])
  const dialog = page.getByRole('dialog', { name: 'Share in Parley' })
  await dialog.getByText('icon-192.png').waitFor()
  await checkScreen('share')
  await setNetwork('good')
  await start()
  await dialog.getByRole('textbox').fill('#pho')
  await dialog.getByRole('button', { name: 'photos' }).tap()
  await expect.poll(() => draftOf(ann.composer)).toBe('Look:\nOur new logo')
  await page.getByText('icon-192.png').first().waitFor()
  await expect.poll(() => page.evaluate(() => caches.keys())).not.toContain('parley-share')
  expect(await history()).not.toContain('logo')
  await button(/^Send$/).tap()
  await expect.poll(history).toContain('icon-192.png')
  expect(await history()).toContain('Our new logo')
})

test('an empty share is reported', async () => {
  await share('', [])
  await page.getByText('didn’t receive the shared content').waitFor()
})

test('signing out deletes the received messages', async () => {
  await start()
  const id = await createChannel('payroll')
  await ann.channel('payroll').waitFor()
  await post(id, '@ann confidential')
  await stored('confidential')
  await button('Menu').tap()
  await page.getByRole('menuitem', { name: /^Sign out/ }).tap()
  await page.getByRole('dialog').getByRole('button', { name: 'Sign out' }).tap()
  await expect.poll(() => page.evaluate(() => indexedDB.databases())).toEqual([])
})
