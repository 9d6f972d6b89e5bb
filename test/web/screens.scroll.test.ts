import type { Browser, Page } from 'playwright-core'
import { afterAll, beforeAll, expect, test } from 'vitest'
import type { App } from '../../web/src/chat/model/types'
import { draftOf, openBrowser } from './user'
import { serveDemo, type Demo } from './screens.demo'

declare const demo: App

let server: Demo
let browser: Browser

beforeAll(async () => {
  server = await serveDemo()
  browser = await openBrowser()
})

afterAll(async () => {
  await browser?.close()
  server?.close()
})

async function open(path: string): Promise<Page> {
  const page = await browser.newPage({
    viewport: { width: 1280, height: 800 },
  })
  await page.goto(server.origin + path)
  await page.locator('main article').first().waitFor()
  return page
}

const box = (page: Page) => page.getByRole('region', { name: /^Messages in/ })

/** Observes the topmost visible message for 200 ms, and returns whether it remained and how far it moved. */
const observeTopmost = (page: Page) =>
  box(page).evaluate(async (region) => {
    const rows = () => [...region.querySelectorAll('article')]
    const edge = () => region.getBoundingClientRect().top
    const row = rows().find((article) => article.getBoundingClientRect().bottom > edge() + 1)!
    const top = () => Math.round(row.getBoundingClientRect().top - edge())
    const before = { text: row.textContent, top: top() }
    await new Promise((resolve) => setTimeout(resolve, 200))
    return {
      remained: row.isConnected && row.textContent === before.text,
      movedPx: Math.abs(top() - before.top),
      rows: rows().length,
    }
  })

const fromEnd = (page: Page) =>
  box(page).evaluate((region) => Math.round(region.scrollHeight - region.scrollTop - region.clientHeight))

test('the scroll position is stable while history loads, and only nearby rows are rendered', async () => {
  const page = await open('/w/acme/C0000?messages=2000&channels=2')
  for (let turn = 0; turn < 40; turn++) {
    // Simulate a wheel scroll, which loads older messages above the viewport.
    await box(page).evaluate((region) => region.scrollBy(0, -700))
    const { remained, movedPx, rows } = await observeTopmost(page)
    expect(remained).toBe(true)
    expect(movedPx).toBeLessThanOrEqual(1)
    expect(rows).toBeLessThan(200)
  }
  await page.close()
})

test('sent and received messages stay fully visible when scrolled to the bottom', async () => {
  const page = await open('/w/acme/C0000')
  const field = page.getByRole('textbox', { name: /^Message/ })
  for (const text of ['one line', 'many\nlines\nof\na\nlonger\npost', 'the last']) {
    await field.fill(text)
    await field.press('Enter')
    await expect.poll(() => fromEnd(page)).toBeLessThanOrEqual(1)
  }
  await page.getByText('Something new').first().waitFor()
  await expect.poll(() => fromEnd(page)).toBeLessThanOrEqual(1)
  await page.close()
})

test('a channel opens at its first unread message', async () => {
  const page = await open('/w/acme/C0003')
  const line = page.getByRole('separator', { name: 'New messages' })
  await line.waitFor()
  expect(
    await line.evaluate((row) => row.getBoundingClientRect().top > 0 && row.getBoundingClientRect().top < innerHeight),
  ).toBe(true)
  await page.close()
})

test('a draft is restored after switching channels', async () => {
  const page = await open('/w/acme/C0000')
  await page.getByRole('textbox', { name: /^Message/ }).fill('half a thought')
  const channels = page.getByRole('navigation', { name: 'Channels' })
  await channels.getByRole('link', { name: /^random/ }).click()
  await channels.getByRole('link', { name: /^general, draft/ }).click()
  expect(await draftOf(page.getByRole('textbox', { name: /^Message/ }))).toBe('half a thought')
  await page.close()
})

const lines = (count: number) => Array.from({ length: count }, (_, n) => `line ${n}`).join('\n')

/** Stops the simulated posts, sends a message and returns its row. */
async function post(page: Page, text: string) {
  await page.evaluate(() => demo.close())
  const field = page.getByRole('textbox', { name: /^Message/ })
  await field.fill(text)
  await field.press('Control+Enter')
  await page.getByText('Sending').waitFor({ state: 'detached' })
  return page.getByRole('article').filter({ hasText: text.split('\n')[0] })
}

test('a long message is collapsed, and expands without moving', async () => {
  const page = await open('/w/acme/C0000')
  const row = await post(page, lines(300))
  const more = row.getByRole('button', { name: 'Show more' })
  await more.waitFor()
  await expect.poll(() => fromEnd(page)).toBeLessThanOrEqual(1)
  const collapsed = (await row.boundingBox())!
  expect(collapsed.height).toBeLessThan(650)

  await more.click()
  await page.getByRole('button', { name: 'Jump to latest' }).waitFor()
  const expanded = (await row.boundingBox())!
  expect(expanded.height).toBeGreaterThan(6_000)
  expect(Math.abs(expanded.y - collapsed.y)).toBeLessThanOrEqual(1)

  await row.getByRole('button', { name: 'Show less' }).click()
  await expect.poll(() => fromEnd(page)).toBeLessThanOrEqual(1)
  expect(await (await post(page, `short\n${lines(12)}`)).getByRole('button', { name: 'Show more' }).count()).toBe(0)
  await page.close()
})

test('the date of the top message stays visible while scrolling', async () => {
  const page = await open('/w/acme/C0000?messages=2000&channels=2')
  const dates = new Set<string | null>()
  for (let turn = 0; turn < 30 && dates.size < 2; turn++) {
    await box(page).evaluate((region) => region.scrollBy(0, -700))
    const heading = await box(page).evaluate((region) => {
      const edge = region.getBoundingClientRect().top
      const headings = [...region.querySelectorAll('h2.day')]
      const nearTop = headings.some((h) => Math.abs(h.getBoundingClientRect().top - edge) < 80)
      return nearTop ? undefined : headings.findLast((h) => h.getBoundingClientRect().top < edge)?.textContent
    })
    if (!heading) continue
    await page.locator(`[data-date="${heading}"]`).waitFor()
    dates.add(heading)
  }
  expect(dates.size).toBeGreaterThan(0)
  await page.close()
})

test('on a phone, the actions of a message stay visible when its top is scrolled away', async () => {
  const page = await browser.newPage({
    viewport: { width: 390, height: 500 },
    hasTouch: true,
    isMobile: true,
  })
  await page.goto(`${server.origin}/w/acme/C0000`)
  await page.locator('main article').first().waitFor()
  const row = await post(page, lines(20))
  await post(page, `next\n${lines(20)}`)
  for (const visiblePx of [200, 20]) {
    await row.first().evaluate((article, px) => {
      const region = article.closest('section')!
      region.scrollTop += article.getBoundingClientRect().bottom - region.getBoundingClientRect().top - px
    }, visiblePx)
    const list = (await box(page).boundingBox())!
    await page.touchscreen.tap(20, list.y + 10)
    const toolbar = (await row.first().getByRole('group', { name: 'Message actions' }).boundingBox())!
    expect(toolbar.y).toBeGreaterThanOrEqual(list.y)
  }
  await page.close()
})
