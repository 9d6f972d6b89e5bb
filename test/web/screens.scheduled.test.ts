import type { Browser, Page } from 'playwright-core'
import { afterAll, beforeAll, expect, test } from 'vitest'
import type { App } from '../../web/src/chat/model/types'
import { defects } from './axe'
import { widths } from './screens'
import { serveDemo, type Demo } from './screens.demo'
import { openBrowser } from './user'

declare const demo: App
declare const requests: unknown[]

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

/** Gives the demo three reminders and one scheduled message, and records its writes in `requests`. */
function addScheduled() {
  const workspace = demo.workspaces[0]
  if (!workspace) throw new Error('the demo has no workspace')
  const at = new Date(Date.now() + 86_400_000).toISOString()
  const item = { id: 'a', kind: 'message', channel_id: 'C0000', text: 'Good morning', at, time_zone: 'UTC' }
  Object.assign(window, { requests: [] })
  Object.assign(workspace.api, {
    get: async () => ({ items: [{ ...item, repeat: 'never', state: 'pending' }] }),
    post: async (_path: string, body: unknown) => requests.push(body) && item,
    call: async (method: string, path: string) => requests.push(`${method} ${path}`),
  })
  const author = Object.assign(workspace.user('U0020'), { name: 'parleybot', displayName: 'Parleybot', bot: true })
  const room = workspace.open('C0000')
  for (const text of ['stretch', `answer\n${location.origin}/w/acme/C0001/M1`, 'call the bank']) {
    room.post(`Reminder: ${text}`)
    Object.assign(room.items.at(-1) ?? {}, { author })
  }
}

const reminder = (page: Page, text: string) => page.getByRole('article').filter({ hasText: `Reminder: ${text}` })

test.for(['phone', 'laptop'] as const)(
  'completes and snoozes reminders, and sends a message now, %s',
  async (width) => {
    const page = await browser.newPage({
      viewport: widths[width],
      hasTouch: width === 'phone',
      reducedMotion: 'reduce',
    })
    await page.goto(`${server.origin}/w/acme/C0000?messages=5`)
    await page.locator('main article').first().waitFor()
    await page.evaluate(addScheduled)
    await reminder(page, 'call').getByText('Sending').waitFor({ state: 'detached' })
    await reminder(page, 'stretch').getByRole('button', { name: 'Mark as complete' }).click()
    await reminder(page, 'stretch').getByText('Completed').waitFor()
    await reminder(page, 'answer').getByRole('button', { name: 'Snooze' }).click()
    await page.getByRole('button', { name: 'In 1 hour' }).click()
    await reminder(page, 'answer').getByText('Snoozed').waitFor()
    const waiting = page.locator('.composer p').filter({ hasText: 'Your message will be sent on' })
    await waiting.waitFor()
    await page.getByText('Parleybot will remind you').waitFor({ state: 'detached' })
    expect(await defects(page, `reminders-${width}`)).toEqual([])

    await waiting.getByRole('button', { name: 'View' }).click()
    await page.getByRole('button', { name: 'Send now' }).click()
    expect(await defects(page, `send-now-${width}`)).toEqual([])
    await page.getByRole('dialog').getByRole('button', { name: 'Send now' }).click()
    await expect
      .poll(() => page.evaluate(() => requests))
      .toMatchObject([
        { kind: 'reminder', text: 'answer', about: { channel_id: 'C0001', message_id: 'M1' } },
        'POST /api/v1/scheduled/a/send',
      ])
    await page.close()
  },
)
