import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import axe from 'axe-core'
import type { Browser, Page } from 'playwright-core'
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { openBrowser } from './user'
import { screens, themes, widths, type Screen } from './screens'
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

/** Returns axe violations, one line per element. The second theme affects only the color checks. */
async function findings(page: Page, theme: string): Promise<string[]> {
  const rules = theme === themes[0] ? {} : { runOnly: ['color-contrast', 'link-in-text-block'] }
  const { violations } = await page.evaluate(
    (rules) => (window as unknown as { axe: typeof axe }).axe.run({ resultTypes: ['violations'], ...rules }),
    rules,
  )
  return violations.flatMap((v) =>
    v.nodes.map((node) => `${v.id}: ${node.target.join(' ')}: ${node.failureSummary ?? ''}`),
  )
}

// The wide layout has the same content as the laptop layout, so it is used only for screenshots.
const tried = (Object.keys(widths) as (keyof typeof widths)[]).filter((width) => shots || width !== 'wide')

// Run a few tests concurrently, since each page uses at most one CPU.
for (const screen of [...screens, ...consoleScreens].filter(({ name }) => !only || only.includes(name))) {
  test.concurrent.for(screen.phoneOnly && !shots ? (['phone'] as const) : tried)(
    `${screen.name}, %s`,
    async (width, { expect }) => {
      await show(screen, width, async (page) => {
        await page.evaluate(axe.source)
        for (const colorScheme of themes) {
          await page.emulateMedia({ colorScheme })
          if (shots) await page.screenshot({ path: join(shots, `${screen.name}-${width}-${colorScheme}.png`) })
          expect.soft(await findings(page, colorScheme), `${colorScheme}: axe`).toEqual([])
        }
        const over = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth)
        expect.soft(over, 'wider than the page').toBeLessThanOrEqual(0)
      })
    },
  )
}
