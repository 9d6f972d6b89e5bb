import type { Browser, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import type { App } from '../../web/src/chat/model/types'
import { defects } from './axe'
import { serveDemo, type Demo } from './screens.demo'
import { draftOf, openBrowser } from './user'

/** Tests the preview of a command's time, its picker and the time zone notice, on the fake model. */
declare const demo: App
declare const demoError: (message: string, code: string) => Error

let server: Demo
let browser: Browser
let page: Page
const errors: string[] = []

beforeAll(async () => {
  server = await serveDemo()
  browser = await openBrowser()
})

afterEach(async () => {
  await page?.close()
  expect(errors.splice(0)).toEqual([])
})

afterAll(async () => {
  await browser?.close()
  server?.close()
})

const button = (name: string) => page.getByRole('button', { name, exact: true })
const profileZone = () => page.evaluate(() => demo.workspaces[0]!.me.timeZone)
const setProfileZone = (zone: string) =>
  page.evaluate((timeZone) => demo.workspaces[0]!.account.updateProfile({ timeZone }), zone)

/** Runs in the page. The mock refuses a command with the word "except". */
function mockServer() {
  demo.close()
  const [at, zone] = ['2037-03-09T09:00:00Z', 'Europe/Paris']
  Object.assign(demo.workspaces[0]!.api, {
    get: async () => ({ items: [] }),
    async post(path: string, body: { command?: string; text: string }) {
      if (path === '/api/v1/scheduled') {
        sessionStorage.setItem('created', JSON.stringify(body))
        return { ...body, at, time_zone: zone }
      }
      if (body.text.includes('except')) throw demoError('understood only "daily" as the time', 'time_incomplete')
      if (body.command === 'dnd') return { code: 'dnd_preview', args: [at, zone] }
      return { code: 'reminder_preview', args: ['pay', at, zone, 'weekly;days=mon,thu', ''] }
    },
  })
}

describe.each([
  ['desktop', { viewport: { width: 1100, height: 700 } }],
  ['phone', { viewport: { width: 390, height: 700 }, hasTouch: true, isMobile: true }],
])('on a %s', (device, options) => {
  async function open(path: string) {
    page = await browser.newPage({ locale: 'en-GB', timezoneId: 'Europe/Paris', reducedMotion: 'reduce', ...options })
    page.on('pageerror', (err) => errors.push(String(err)))
    await page.goto(`${server.origin}${path}?channels=4&people=16&messages=1`)
    await page.getByRole('main').waitFor()
    await page.evaluate(mockServer)
  }

  test('shows the time before sending, and offers a picker after a refusal', async () => {
    await open('/w/acme/C0000')
    const composer = page.locator('.composer').getByRole('textbox').first()
    await composer.fill('/remind me to pay every Monday and Thursday at 10')
    await page.getByText(/9 Mar 2037.*10:00 CET \(Every week on Monday and Thursday\)/).waitFor()
    expect(await defects(page, `time-preview-${device}`)).toEqual([])

    const refused = '/remind #random daily except weekends to pay'
    await composer.fill(refused)
    await button('Send').click()
    await page.getByRole('alert').getByText('understood only').waitFor()
    await button('Choose a time').waitFor()
    expect(await draftOf(composer)).toBe(refused)
    expect(await defects(page, `time-refused-${device}`)).toEqual([])
    await button('Choose a time').click()
    const dialog = page.getByRole('dialog')
    await dialog.getByLabel('Text').fill('pay')
    await dialog.getByLabel('Date and time').fill('2037-03-09T10:00')
    await dialog.getByLabel('Repeat').selectOption('weekdays')
    expect(await defects(page, `time-picker-${device}`)).toEqual([])
    await button('Set reminder').click()
    await dialog.waitFor({ state: 'detached' })
    expect(await draftOf(composer)).toBe('')
    await page.getByText('understood only').waitFor({ state: 'detached' })
    const created = await page.evaluate(() => JSON.parse(sessionStorage.getItem('created') ?? ''))
    expect(created).toMatchObject({
      channel_id: 'C0001',
      text: 'pay',
      local_time: '2037-03-09T10:00',
      repeat: 'weekdays',
    })

    await composer.fill('/dnd daily except weekends')
    await button('Choose a time').click()
    await button('Save').click()
    await dialog.waitFor({ state: 'detached' })
    expect(await page.evaluate(() => demo.workspaces[0]!.account.dnd.snoozeUntil)).toBe(Date.UTC(2037, 2, 9, 9))
  })

  test('pauses notifications until 9:00 in the profile’s time zone', async () => {
    await open('/w/acme')
    await setProfileZone('Asia/Tokyo')
    await page.getByRole('button', { name: /^Your account/ }).click()
    await page.getByRole('menuitem', { name: 'Do not disturb' }).click()
    await page.getByLabel('Pause notifications').selectOption('tomorrow')
    await button('Save').click()
    const end = () => page.evaluate(() => demo.workspaces[0]!.account.dnd.snoozeUntil)
    await expect.poll(end).not.toBe(0)
    expect(new Date(await end()).toISOString()).toContain('T00:00:00')
  })

  test('sets the time zone of a new profile, and offers to update one that differs', async () => {
    await open('/w/acme')
    await setProfileZone('')
    await expect.poll(profileZone).toBe('Europe/Paris')
    await setProfileZone('Europe/Berlin')
    expect(await button('Keep').count()).toBe(0)

    await setProfileZone('Asia/Tokyo')
    await button('Keep').click()
    await button('Keep').waitFor({ state: 'detached' })
    expect(await profileZone()).toBe('Asia/Tokyo')

    await setProfileZone('America/New_York')
    await page.getByText('your profile’s New York time').waitFor()
    expect(await defects(page, `time-zone-${device}`)).toEqual([])
    await button('Update time zone').click()
    await expect.poll(profileZone).toBe('Europe/Paris')
  })
})
