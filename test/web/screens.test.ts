import { mkdirSync } from 'node:fs'
import type { Browser, Page } from 'playwright-core'
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { defects } from './axe'
import { openBrowser } from './user'
import { screens, widths, type Screen } from './screens'
import { consoleScreens } from './screens.console'
import { mockControlPlane } from './screens.control'
import { serveDemo, type Demo } from './screens.demo'

/**
 * Renders every screen of both clients with fixture data, in both themes and at two widths, and checks for axe
 * violations, horizontal overflow and script errors. SHOTS=folder (`make screenshots`) adds a third width and saves
 * screenshots to that folder. SCREEN=name selects specific screens.
 */
const shots = process.env.SHOTS
const only = process.env.SCREEN ? process.env.SCREEN.split(',') : undefined

/** A generous timeout, because the machine may be under load. */
const timeoutMs = 240_000
vi.setConfig({ testTimeout: timeoutMs })

let chat: Demo
let operators: Demo
let browser: Browser

beforeAll(async () => {
  chat = await serveDemo()
  operators = await serveDemo('console', chat.origin)
  browser = await openBrowser()
  if (shots) mkdirSync(shots, { recursive: true })
})

afterAll(async () => {
  await browser?.close()
  chat?.close()
  operators?.close()
})

async function show(screen: Screen, width: keyof typeof widths, inspect: (page: Page) => Promise<void>) {
  const context = await browser.newContext({
    viewport: widths[width],
    locale: screen.german ? 'de-DE' : 'en-GB',
    reducedMotion: 'reduce',
    hasTouch: width === 'phone',
    serviceWorkers: 'block',
  })
  const errors: string[] = []
  try {
    context.setDefaultTimeout(timeoutMs / 4)
    const page = await context.newPage()
    page.on('pageerror', (err) => errors.push(String(err)))
    page.on('console', (line) => {
      // Some screens deliberately show an error response.
      if (line.type() === 'error' && !(screen.control && line.text().startsWith('Failed to load resource')))
        errors.push(line.text())
    })
    if (screen.control) await mockControlPlane(page, screen.control, operators.origin, chat.origin)
    await page.goto((screen.control ? operators : chat).origin + screen.path)
    await page.locator('#app > *').first().waitFor()
    if (screen.control) await page.getByRole('heading', { level: 1 }).waitFor()
    await screen.steps?.(page)
    expect(errors).toEqual([])
    await inspect(page)
  } finally {
    await context.close()
  }
}

// The wide layout has the same content as the laptop layout, so it is used only for screenshots.
const tried = (Object.keys(widths) as (keyof typeof widths)[]).filter((width) => shots || width !== 'wide')

// Run a few tests concurrently, since each page uses at most one CPU.
for (const screen of [...screens, ...consoleScreens].filter(({ name }) => !only || only.includes(name))) {
  test.concurrent.for(screen.phoneOnly && !shots ? (['phone'] as const) : tried)(
    `${screen.name}, %s`,
    async (width, { expect }) => {
      await show(screen, width, async (page) => {
        expect(await defects(page, `${screen.name}-${width}`)).toEqual([])
      })
    },
  )
}
