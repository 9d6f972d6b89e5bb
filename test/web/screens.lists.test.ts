import type { Browser, Locator, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest'
import type { App, Message } from '../../web/src/chat/model/types'
import { defects } from './axe'
import { widths } from './screens'
import { serveDemo, type Demo } from './screens.demo'
import { openBrowser } from './user'

/** Tests long lists on the fake model, which scripts in the page reach as `demo`. */
declare const demo: App

let server: Demo
let browser: Browser
let page: Page
const errors: string[] = []
const devices = ['phone', 'laptop'] as const
type Device = (typeof devices)[number]

/** More rows than fit in any list's viewport and its margins. */
const rowsMax = 100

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

async function open(device: Device, path: string) {
  const hasTouch = device === 'phone'
  page = await browser.newPage({ locale: 'en-GB', viewport: widths[device], hasTouch, reducedMotion: 'reduce' })
  page.on('pageerror', (err) => errors.push(String(err)))
  await page.goto(`${server.origin}/w/acme${path}`)
  await page.locator('#app .shell').waitFor()
  await page.evaluate(() => demo.close()) // stops the simulated posts
}

const button = (name: string | RegExp) => page.getByRole('button', { name, exact: true })
const channels = () => page.getByRole('navigation', { name: 'Channels' })
const rowsOf = (scope: Locator) => scope.locator('li[aria-posinset]')
const rowAt = (scope: Locator, position: number) => scope.locator(`li[aria-posinset="${position}"]`)
const focusedPosition = () =>
  page.evaluate(() => Number(document.activeElement?.closest('li')?.getAttribute('aria-posinset')))
const check = async (name: string) => expect.soft(await defects(page, name)).toEqual([])
const frames = () => page.evaluate(() => new Promise((r) => requestAnimationFrame(() => requestAnimationFrame(r))))

/** Scrolls a list to a fraction of its length, if given. Returns the row in the middle of its viewport, and its offset. */
async function middleRow(scope: Locator, fraction?: number) {
  const scroller = await rowsOf(scope)
    .first()
    .evaluateHandle((row: Element) => {
      while (row.parentElement && getComputedStyle(row).overflowY !== 'auto') row = row.parentElement
      return row
    })
  if (fraction !== undefined) await scroller.evaluate((box, f) => box.scrollTo(0, f * box.scrollHeight), fraction)
  await frames()
  await frames()
  return scroller.evaluate((box) => {
    const { left, top, width, height } = box.getBoundingClientRect()
    const row = document.elementFromPoint(left + width / 2, top + height / 2)?.closest('li[aria-posinset]')
    if (!row) throw new Error('the middle of the viewport has no row')
    return { position: Number(row.ariaPosInSet), top: Math.round(row.getBoundingClientRect().top) }
  })
}

const lists: Record<string, { path: string; scope: () => Locator; steps?: () => Promise<unknown> }> = {
  sidebar: { path: '?channels=2000&messages=1', scope: channels },
  members: { path: '/C0000?about=&people=2000&messages=1', scope: () => page.locator('aside, main').last() },
  threads: {
    path: '?view=threads&channels=10&messages=50',
    scope: () => page.getByRole('main'),
    steps: () =>
      page.evaluate(async () => {
        const all = demo.workspaces[0]!.channels as unknown as { all: Message[] }[]
        await Promise.all(all.flatMap((channel) => channel.all).map((message) => message.follow(true)))
      }),
  },
  unreads: { path: '?view=unreads&channels=1000&messages=2', scope: () => page.getByRole('main') },
  browser: {
    path: '?channels=2000&messages=1',
    scope: () => page.getByRole('dialog'),
    async steps() {
      await button('Add a channel').click()
      await page.getByRole('menuitem', { name: 'Browse channels' }).click()
    },
  },
}

for (const [name, { path, scope, steps }] of Object.entries(lists)) {
  test.for(devices)(`the list of ${name} renders only the rows near the viewport, %s`, async (device) => {
    await open(device, path)
    await steps?.()
    const size = Number(await rowsOf(scope()).first().getAttribute('aria-setsize'))
    expect(size).toBeGreaterThan(4 * rowsMax)
    expect(await rowsOf(scope()).count()).toBeLessThan(rowsMax)
    const { position } = await middleRow(scope(), 0.5)
    expect(position / size).toBeCloseTo(0.5, 1)
    expect(await rowsOf(scope()).count()).toBeLessThan(rowsMax)
    await check(`long-${name}-${device}`)
  })
}

test.for(devices)('the emoji picker renders only the rows near the viewport, %s', async (device) => {
  await open(device, '/C0000?messages=1&state=emoji')
  await button('Emoji').click()
  await page.getByRole('searchbox', { name: 'Search emoji' }).waitFor()
  await button(/^flags$/i).click()
  await frames()
  const picker = page.locator('.picker')
  const top = async (locator: Locator) => (await locator.boundingBox())?.y ?? NaN
  expect(await top(picker.getByRole('heading', { name: 'Flags' }))).toBeCloseTo(
    await top(picker.locator('.groups')),
    -1,
  )
  expect(await rowsOf(picker).count()).toBeLessThan(rowsMax)
  await check(`long-emoji-${device}`)
  await rowsOf(picker.getByRole('list').last()).getByRole('button').first().focus()
  for (let n = 0; n < 25; n++) await page.keyboard.press('ArrowDown')
  expect(await focusedPosition()).toBe(26)
})

test('the keyboard reaches rows that are not rendered, and the focus survives scrolling', async () => {
  await open('laptop', '/C0000?channels=2000&messages=1')
  await channels().locator('[aria-current]').focus()
  const start = await focusedPosition()
  for (let n = 0; n < 100; n++) await page.keyboard.press('ArrowDown')
  expect(await focusedPosition()).toBe(start + 100)
  await middleRow(channels(), 0.9)
  await page.keyboard.press('ArrowUp')
  expect(await focusedPosition()).toBe(start + 99)
  expect(Math.abs((await middleRow(channels())).position - (start + 99))).toBeLessThan(20)
})

test('the sidebar counts and reveals mentions in rows that are not rendered', async () => {
  await open('laptop', '/C0000?channels=2000&messages=1')
  await page.evaluate(async () => {
    const ws = demo.workspaces[0]!
    await ws.markAllRead()
    for (const [index, mentions] of [
      [500, 2],
      [1_500, 3],
    ] as const)
      Object.assign(ws.channels[index]!, { mentions })
  })
  await button('5 mentions').click()
  await expect.poll(focusedPosition).toBe(501)
  await button('3 mentions').click()
  await expect.poll(focusedPosition).toBe(1_501)
  await button('2 mentions').click()
  await expect.poll(focusedPosition).toBe(501)
})

test('a message updates the sidebar without reading every channel', async () => {
  await open('laptop', '/C0000?channels=2000&messages=1')
  const read = await page.evaluate(async () => {
    const ws = demo.workspaces[0]!
    const all = ws.channels
    const read = new Set<string>()
    // The fake model computes its totals from all channels.
    for (const total of ['unread', 'mentions']) Object.defineProperty(ws, total, { value: 0 })
    for (const c of all) Object.defineProperty(c, 'muted', { get: () => !read.add(c.id) })
    Object.assign(all[1_000]!, { unread: 9, mentions: 9 })
    await new Promise(requestAnimationFrame)
    return read.size
  })
  expect(read).toBeGreaterThan(0)
  expect(read).toBeLessThan(rowsMax)
})

test('a section renders its rows when the one above it collapses', async () => {
  await open('laptop', '/C0000?channels=100&people=30&messages=1')
  await page.evaluate(async () => {
    const ws = demo.workspaces[0]!
    await Promise.all((await ws.users()).items.map((user) => ws.openDirect([user.id])))
    await ws.markAllRead()
  })
  const directs = page.getByRole('navigation', { name: 'Direct messages' })
  await expect.poll(() => rowsOf(directs).count()).toBe(2)
  await button('Channels').click()
  await rowAt(directs, 10).waitFor()
})

test('the sidebar keeps its position when a row above the viewport disappears', async () => {
  await open('laptop', '/C0000?channels=2000&messages=1')
  // The browser anchors only to a row that was rendered before the last scroll.
  await middleRow(channels(), 0.499)
  const before = await middleRow(channels(), 0.5)
  await page.evaluate(() => demo.workspaces[0]!.leave(demo.workspaces[0]!.channels[100]!.id))
  const after = await middleRow(channels())
  expect(after.position).toBe(before.position - 1)
  expect(Math.abs(after.top - before.top)).toBeLessThanOrEqual(1)
})

test.for(['sidebar', 'threads'])('a phone returns to the same row of the %s', async (name) => {
  const { path, scope, steps } = lists[name]!
  await open('phone', path)
  await steps?.()
  for (const fraction of [0.01, 0.02, 0.03]) await middleRow(scope(), fraction)
  const before = await middleRow(scope(), 0.5)
  await rowAt(scope(), before.position).getByRole('link').first().dispatchEvent('click')
  await page.getByRole('textbox').waitFor()
  await page.goBack()
  await rowAt(scope(), before.position).waitFor()
  expect(await middleRow(scope())).toEqual(before)
})

const press = (key: string) => page.keyboard.press(key)
const focused = (locator: Locator) => locator.and(page.locator(':focus')).waitFor()

test.for(['threads', 'unreads'])('the list of %s is one tab stop, with the arrow keys inside', async (name) => {
  const { path, scope, steps } = lists[name]!
  await open('laptop', path)
  await steps?.()
  const before = button('Mark all as read')
  await rowAt(scope(), 2).waitFor()
  await before.press('Tab')
  await focused(rowAt(scope(), 1))
  for (let n = 0; n < 20; n++) await press('ArrowDown')
  const card = rowAt(scope(), 21)
  await focused(card)
  await check(`focused-${name}`)
  await press('Shift+Tab')
  await focused(before)
  await press('Tab')
  await focused(card)
  await press('ArrowRight')
  await focused(card.locator('a, button').first())
  await press('Tab')
  await focused(card.locator('a, button').nth(1))
  await press('ArrowUp')
  await focused(rowAt(scope(), 20))
  await press('Home')
  await focused(rowAt(scope(), 1))
  await press('Tab')
  expect(await scope().locator('li:focus-within').count()).toBe(0)
})

test('the next card gets the focus when the focused one is removed', async () => {
  const { path, scope, steps } = lists.threads!
  await open('laptop', path)
  await steps?.()
  const next = await rowAt(scope(), 3).getAttribute('data-key')
  await rowAt(scope(), 2)
    .getByRole('button', { name: /^Unfollow/ })
    .press('Enter')
  await focused(scope().locator(`li[data-key="${next}"]`))
})

test('a card gets the focus when its focused control is removed', async () => {
  await open('laptop', '?view=threads&messages=1')
  await button('Mark as read').press('Enter')
  await focused(rowAt(page.getByRole('main'), 1))
})

test.for(devices)('the focus moves to an opened search result, and back to its card, %s', async (device) => {
  await open(device, '/C0000?search=e&messages=50')
  const main = page.getByRole('main')
  await rowAt(main, 1).getByRole('link').first().focus()
  for (let n = 1; n < 20; n++) await press('ArrowDown')
  const link = await rowAt(main, 20).getByRole('link').first().getAttribute('href')
  await press('Enter')
  await page.locator(`article:focus a[href="${link}"]`).waitFor({ state: 'attached' })
  await page.goBack()
  await focused(rowAt(main, 20))
})

test('the focus stays in the members pane after a member is added or removed', async () => {
  await open('laptop', '/C0001?about=&messages=1')
  const pane = page.getByRole('complementary')
  await pane.getByRole('button', { name: 'Remove Bob' }).first().press('Enter')
  await page.getByRole('dialog').getByRole('button', { name: 'Remove' }).press('Enter')
  await pane.locator('li:focus').waitFor()
  const field = pane.getByRole('searchbox').first()
  await field.fill('bob')
  await button('Add').first().press('Enter')
  await focused(field)
})

test.for(['/C0001?', '/C0001?pins=&', '?view=threads&', '?view=mentions&', '?view=saved&', '/C0001?search=plan&'])(
  'the buttons and the links to threads of %s are 44 px high on a phone',
  async (path) => {
    await open('phone', `${path}messages=1`)
    const targets = page.getByRole('main').locator('.button, .replies, .context a, article > div:first-child > button')
    await page.getByRole('main').locator('.replies, .context a').first().waitFor()
    const small = await targets.evaluateAll((all) =>
      all
        .filter((e) => e.checkVisibility() && e.getBoundingClientRect().height < 44)
        .map((e) => e.ariaLabel ?? e.textContent),
    )
    expect(small).toEqual([])
    await check(`touch${path.replace(/\W+/g, '-')}`)
  },
)
