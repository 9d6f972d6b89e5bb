import type { Browser, Page } from 'playwright-core'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { openBrowser } from './user'
import { serveDemo, type Demo } from './screens.demo'

let demo: Demo
let browser: Browser

beforeAll(async () => {
  demo = await serveDemo()
  browser = await openBrowser()
})

afterAll(async () => {
  await browser?.close()
  demo?.close()
})

async function open(path: string): Promise<Page> {
  const page = await browser.newPage({
    viewport: { width: 1280, height: 800 },
  })
  await page.goto(demo.origin + path)
  await page.locator('main article').first().waitFor()
  return page
}

const box = (page: Page) => page.getByRole('region', { name: /^Messages in/ })

/** Returns the topmost visible message and its position. */
const topmost = (page: Page) =>
  box(page).evaluate((region) => {
    const edge = region.getBoundingClientRect().top
    const rows = [...region.querySelectorAll('article')]
    const row = rows.find((article) => article.getBoundingClientRect().bottom > edge + 1)
    return {
      text: row?.textContent,
      top: Math.round((row?.getBoundingClientRect().top ?? 0) - edge),
      rows: rows.length,
    }
  })

const fromEnd = (page: Page) =>
  box(page).evaluate((region) => Math.round(region.scrollHeight - region.scrollTop - region.clientHeight))

test('the scroll position is stable while history loads, and only nearby rows are rendered', async () => {
  const page = await open('/w/acme/C0000?messages=2000&channels=2')
  for (let turn = 0; turn < 40; turn++) {
    // Simulate a wheel scroll, which loads older messages above the viewport.
    await box(page).evaluate((region) => region.scrollBy(0, -700))
    const before = await topmost(page)
    await page.waitForTimeout(200)
    const after = await topmost(page)
    expect(after.text).toBe(before.text)
    expect(Math.abs(after.top - before.top)).toBeLessThanOrEqual(1)
    expect(after.rows).toBeLessThan(200)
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
  await channels.getByRole('button', { name: /^random/ }).click()
  await channels.getByRole('button', { name: /^general, draft/ }).click()
  expect(await page.getByRole('textbox', { name: /^Message/ }).inputValue()).toBe('half a thought')
  await page.close()
})
