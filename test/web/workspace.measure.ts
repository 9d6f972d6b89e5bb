import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Browser } from 'playwright-core'
import { afterAll, beforeAll, it } from 'vitest'
import { parley } from './cluster'
import { largeWorkspace, Server, type LargeWorkspace } from './large-workspace'
import { openBrowser, User } from './user'

/*
 * Compares the busiest user of bench/skewed's large workspace with a user in 20 channels, and prints the medians and
 * ranges of three runs. BASELINE names another binary to measure too. WORKSPACE names the directory that keeps the
 * generated workspace between runs.
 */
const { BASELINE, WORKSPACE = fileURLToPath(new URL('../../bin/large-workspace', import.meta.url)) } = process.env
const runs = 3
const replies = 3

let browser: Browser
let workspace: LargeWorkspace
const builds = Object.entries({ ...(BASELINE && { baseline: BASELINE }), current: parley })
/** The samples by measure and build, and then by user. */
const samples = new Map<string, Record<'typical' | 'busiest', number[]>>()

beforeAll(async () => {
  // An older binary cannot open the data of a newer one.
  workspace = await largeWorkspace(WORKSPACE, BASELINE ?? parley)
  browser = await openBrowser()
}, 3_600_000)

afterAll(async () => {
  await browser?.close()
  const rows = [...samples].sort(([a], [b]) => a.localeCompare(b))
  console.table(
    Object.fromEntries(
      rows.map(([name, { typical, busiest }]) => {
        const ratios = busiest.map((value, run) => value / (typical[run] ?? NaN))
        return [name, { typical: summary(typical, 0), busiest: summary(busiest, 0), ratio: summary(ratios, 2) }]
      }),
    ),
  )
})

function summary(values: readonly number[], digits: number): string {
  const sorted = values.toSorted((a, b) => a - b).map((value) => value.toFixed(digits))
  return `${sorted[Math.floor(sorted.length / 2)]} (${sorted[0]}–${sorted.at(-1)})`
}

/** Waits until all selectors match and the page has been painted. Locators would slow a large page down. */
async function painted({ page }: User, ...selectors: string[]): Promise<void> {
  await page.waitForFunction((all) => all.every((s) => document.querySelector(s)), selectors, { timeout: 120_000 })
  await page.evaluate(() => new Promise((done) => requestAnimationFrame(() => setTimeout(done))))
}

/** The first screen has messages, the composer, the channels and their counts. The server sends the threads' last. */
const firstScreen = ['main article', 'main .composer', '[data-channel] .unread', '[aria-label^="Threads, "]']

async function measure(build: string, server: Server, who: 'typical' | 'busiest'): Promise<void> {
  const record = (name: string, value: number) => {
    const key = `${name}, ${build}`
    samples.getOrInsert(key, { typical: [], busiest: [] })[who].push(value)
  }
  const user = await User.create(browser)
  const { page } = user
  async function time(name: string, action: () => Promise<unknown>, ...selectors: string[]) {
    const began = performance.now()
    await action()
    await painted(user, ...selectors)
    record(`${name} (ms)`, performance.now() - began)
  }
  const settle = () => page.waitForTimeout(1_000)

  const link = await server.link(workspace[who])
  let requests = 0
  page.on('request', (request) => request.url().includes('/api/') && requests++)
  const signIn = () => page.goto(link).then(() => page.getByRole('button', { name: /^Sign in to / }).click())
  await time('first screen', signIn, ...firstScreen)
  await settle()
  record('first screen (API requests)', requests)
  record('first screen (elements)', await page.evaluate(() => document.querySelectorAll('*').length))

  await time('reload', () => page.reload({ waitUntil: 'commit' }), ...firstScreen)
  await settle()

  await time('Ctrl+K', () => page.keyboard.press('Control+k'), 'dialog [role=option]')
  await page.keyboard.press('Escape')

  const [largest = ''] = workspace.channels
  const colleague = workspace.colleagues[0] ?? workspace.typical
  const thread_root = await server.post(workspace[who], largest, { text: 'A question' })
  const reply = async () => {
    for (let n = 0; n < replies; n++) await server.post(colleague, largest, { text: 'An answer', thread_root })
    await settle()
  }
  record('reply (main thread ms)', (await user.cpuTime(reply)) / replies)

  const openDetails = () => page.evaluate(() => document.querySelector<HTMLElement>('main button:has(h1)')?.click())
  await time('member list', openDetails, 'aside li [aria-haspopup]')
  await user.close()
}

// Copies of one data directory would connect to each other, so only one server runs at a time.
it.for(builds)('%s', { timeout: 1_800_000 }, async ([build, binary], { onTestFinished }) => {
  const server = new Server(binary)
  onTestFinished(() => server.stop())
  await server.start({ data: join(WORKSPACE, 'data'), url: workspace.url })
  for (let run = 0; run < runs; run++)
    for (const who of ['typical', 'busiest'] as const) await measure(build, server, who)
})
