import type { Browser, Locator, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest'
import type { App, Notice } from '../../web/src/chat/model/types'
import { defects } from './axe'
import { widths } from './screens'
import { serveDemo, type Demo } from './screens.demo'
import { openBrowser } from './user'

/** Tests the header, the sidebar and keyboard navigation on the fake model, which scripts in the page reach as `demo`. */
declare const demo: App

let server: Demo
let browser: Browser
let page: Page
const errors: string[] = []
const devices = ['phone', 'laptop'] as const

beforeAll(async () => {
  server = await serveDemo()
  browser = await openBrowser()
})

afterEach(async () => {
  await page?.context().close()
  expect(errors.splice(0)).toEqual([])
})

afterAll(async () => {
  await browser?.close()
  server?.close()
})

/** Opens a page on which everything has been read. */
async function open(device: (typeof devices)[number], path: string, locale = 'en-GB') {
  const hasTouch = device === 'phone'
  const context = await browser.newContext({ locale, viewport: widths[device], hasTouch, reducedMotion: 'reduce' })
  page = await context.newPage()
  page.on('pageerror', (err) => errors.push(String(err)))
  await page.goto(`${server.origin}/w/acme${path}${path.includes('?') ? '&' : '?'}messages=1`)
  await page.getByRole('main').waitFor()
  await page.evaluate(async () => {
    demo.close() // stops the simulated posts
    for (const ws of demo.workspaces) await ws.markAllRead()
  })
}

const button = (name: string | RegExp, scope: Page | Locator = page) => scope.getByRole('button', { name, exact: true })
const channel = (name: string | RegExp) => page.getByRole('link', { name, exact: true })
const list = (name: string) => page.getByRole('navigation', { name })
const choose = (name: string) => page.getByRole('menuitem', { name }).click()
const focused = (locator: Locator) => locator.and(page.locator(':focus')).waitFor()
const check = async (name: string) => expect.soft(await defects(page, name)).toEqual([])
const truncated = (scope: Locator) =>
  scope.locator('.cut').evaluateAll((all) => all.filter((e) => e.scrollWidth > e.clientWidth).map((e) => e.textContent))

const change = (id: string, values: object, workspace = 0) =>
  page.evaluate((a) => void Object.assign(demo.workspaces[a.workspace]!.channel(a.id)!, a.values), {
    id,
    values,
    workspace,
  })
const receive = (id: string, count = 1, workspace = 0) => change(id, { unread: count, mentions: count }, workspace)

async function press(key: string, target: Locator) {
  await page.keyboard.press(key)
  await focused(target)
}

test.for([
  ['channel', '/C0000'],
  ['thread', '/C0000?thread=M000000001'],
  ['search', '/C0000?search=release'],
  ['feed', '?view=saved'],
  ['admin', '/admin/settings'],
] as const)('a phone counts new direct messages and mentions on the %s screen', async ([name, path]) => {
  await open('phone', path)
  const shown = () => button(/^Back/).locator('..').innerText()
  expect(await shown()).toBe('')
  await receive('DU0001')
  await expect.poll(shown).toBe('1')
  await change('C0002', { unread: 9, mentions: 5, muted: true })
  await receive('C0003', 2, 1)
  await expect.poll(shown).toBe('8')
  expect(await button(/^Back/).getAttribute('title')).toContain('8 unread')
  await check(`back-${name}`)
})

test.for(devices)('a %s shows progress until the channels have loaded', async (device) => {
  await open(device, '?state=loading')
  expect(await page.getByRole('progressbar').count()).toBe(device === 'phone' ? 1 : 2)
  expect(await page.getByText('You haven’t joined any channels yet').count()).toBe(0)
  await check(`loading-${device}`)
})

test('a phone shows the whole channel name, and has the other actions in a menu', async () => {
  await open('phone', '/C0000')
  await change('C0000', { name: 'incident-payments' })
  await receive('DU0001', 12)
  await page.getByRole('heading', { level: 1, name: 'incident-payments' }).waitFor()
  expect(await truncated(page.locator('h1'))).toEqual([])
  await button('Conversation actions').tap()
  await check('header-menu')
  await choose('Jump to date')
  await page.getByLabel('Jump to date').press('Escape')
  await button('Conversation actions').tap()
  await choose('Pinned messages')
  await page.getByRole('main', { name: 'Pinned messages' }).waitFor()
})

test('a call is posted only after confirmation, and opens for the caller', async () => {
  await open('phone', '/C0000')
  const link = `${server.origin}/icon.svg`
  const requests = await page.evaluateHandle((open_url) => {
    const paths: string[] = []
    Object.assign(demo.workspaces[0]!.api, {
      post: async (path: string) => paths.push(path) && { result: { open_url } },
    })
    return paths
  }, link)
  await button('Conversation actions').tap()
  await choose('Start a call')
  await page.getByText('Everyone in #general').waitFor()
  await check('call')
  expect(await requests.jsonValue()).toEqual([])
  const [tab] = await Promise.all([page.context().waitForEvent('page'), button('Start call').tap()])
  await tab.waitForURL(link)
  expect(await requests.jsonValue()).toEqual(['/api/v1/channels/C0000/commands'])
})

test('while calls are off, only an admin has the button, and it leads to the settings', async () => {
  await open('laptop', '/C0000')
  const setAdmin = (admin: boolean) =>
    page.evaluate((admin) => void Object.assign(demo.workspaces[0]!.me, { admin }), admin)
  await page.evaluate(() => (demo.workspaces[0]!.callsOff = true))
  await setAdmin(false)
  await button('Start a call').waitFor({ state: 'detached' })
  await setAdmin(true)
  await button('Start a call').click()
  await button('Open settings').click()
  await page.getByLabel('Link template').waitFor()
})

test('an admin sets the workspace icon', async () => {
  await open('laptop', '/admin/settings')
  await page.evaluate(() => void Object.assign(demo.workspaces[0]!.api, { call: async () => undefined }))
  await page.getByLabel('Workspace icon').fill('Labs')
  await button('Set icon').click()
  await page.getByText('Enter one emoji').waitFor()
  await check('workspace-icon')
  await page.getByLabel('Workspace icon').fill('🧪')
  await button('Set icon').click()
  await button('Back to chat').click()
  await list('Workspaces').getByText('🧪').waitFor()
})

test.for(devices)('channel notices appear in their own list only, %s', async (device) => {
  await open(device, '/C0002?state=notices')
  expect(await page.getByText(/(added|removed) you/).count()).toBe(0)
  if (device === 'phone') await button('Back to channels').tap()
  await button('Channel updates, 2 unread').click()
  await expect
    .poll(() => page.getByText(/(added|removed) you/).allInnerTexts())
    .toEqual(['Carla added you to #design.', 'Bob removed you from #merger.'])
  await check(`channel-updates-${device}`)
  await button('Dismiss all').click()
  await page.getByText('No channel updates').waitFor()
})

test.for(devices)('the sidebar has one column in German, and counts off-screen messages, %s', async (device) => {
  await open(device, '?channels=60', 'de-DE')
  const views = page.getByRole('navigation').filter({ hasText: 'Gespeichert' })
  const edges = await views.getByRole('button').evaluateAll((all) => all.map((e) => e.getBoundingClientRect().left))
  expect(new Set(edges).size).toBe(1)
  expect(await truncated(views)).toEqual([])
  await receive('DU0001', 2)
  await receive('C0007')
  await receive('C0005', 3)
  await button('3 Erwähnungen').waitFor()
  await check(`sidebar-${device}`)
  await button('2 Direktnachrichten').click()
  await focused(channel(/^Bob, 2/))
  await button('1 Erwähnung').click()
  await focused(channel(/^billing, /))
})

test('a section can be sorted by activity', async () => {
  await open('laptop', '/C0000')
  const first = () => list('Channels').getByRole('listitem').first().innerText()
  async function toggle() {
    await button('Section options', list('Channels')).click()
    await page.getByRole('menuitemcheckbox', { name: 'Sort by recent activity' }).click()
  }
  await toggle()
  await change('C0005', { lastActivity: Date.now() + 60_000 })
  await expect.poll(first).toBe('support')
  await toggle()
  await expect.poll(first).toBe('billing')
})

test('each list is one tab stop, and F6 moves between the regions', async () => {
  await open('laptop', '/C0000?channels=200&thread=M000000001')
  const reply = page.getByRole('complementary').getByRole('textbox')
  await reply.focus()
  await press('F6', channel('general'))
  await press('ArrowDown', channel('general-10'))
  await press('Tab', button('Direct messages'))
  await press('Shift+Tab', channel('general-10'))
  await press('Home', button('Unreads'))
  await press('Tab', button('Channels'))
  await press('F6', page.getByRole('main').getByRole('textbox'))
  await press('F6', reply)
  await press('Shift+F6', page.getByRole('main').getByRole('textbox'))
})

test('a live region announces a mention in another channel', async () => {
  await open('laptop', '/C0000')
  await page.evaluate(() => {
    const ws = demo.workspaces[0]!
    const { listeners } = ws as unknown as { listeners: Set<(notice: Notice) => void> }
    for (const id of ['C0001', 'C0000'])
      for (const listener of listeners)
        listener({ kind: 'mention', channel: ws.channel(id)!, message: ws.open(id).items.at(-1)! })
  })
  await page.locator('[aria-live=polite]').getByText('Bob mentioned you in #random').waitFor()
})
