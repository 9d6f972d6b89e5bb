import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Browser } from 'playwright-core'
import { afterAll, beforeAll, it } from 'vitest'
import { Cluster } from './cluster'
import { animatedGif } from './media'
import { openBrowser, User } from './user'

// Measures the emoji picker without custom emoji and with 5,000. It prints the page's CPU time and the elapsed time.

const cluster = new Cluster()
let browser: Browser
const rows: Record<string, Record<string, string>> = {}

beforeAll(async () => {
  await Promise.all([cluster.start(), openBrowser().then((b) => (browser = b))])
})

afterAll(async () => {
  await browser?.close()
  await cluster.stop()
  console.table(rows)
})

async function measure(column: string, first: string) {
  const ann = await User.createSignedIn(browser, await cluster.link('ann'))
  const search = ann.page.getByRole('searchbox', { name: 'Search emoji' })
  const painted = () => ann.page.evaluate(() => new Promise((r) => requestAnimationFrame(() => setTimeout(r))))
  const time = async (row: string, runs: number, run: () => Promise<unknown>, after?: () => Promise<unknown>) => {
    const cpu: number[] = []
    const elapsed: number[] = []
    for (let n = 0; n < runs; n++) {
      const timed = async () => {
        const began = performance.now()
        await run().then(painted)
        elapsed.push(performance.now() - began)
      }
      cpu.push(await ann.cpuTime(timed))
      await after?.()
    }
    const median = (ms: number[]) => ms.sort((a, b) => a - b)[Math.floor(runs / 2)]?.toFixed(0)
    rows[row] = { ...rows[row], [column]: `${median(cpu)} ms CPU, ${median(elapsed)} ms` }
  }
  // CSS selectors, because a search by role would dominate the CPU time.
  const open = async () => {
    await ann.page.locator('main button[aria-label=Emoji]').dispatchEvent('click')
    for (const name of ['grinning', first]) await ann.page.locator(`.picker [aria-label="${name}"]`).waitFor()
  }
  const close = () => ann.page.keyboard.press('Escape')
  await time('first opening', 1, open, close)
  await time('later opening', 5, open, close)
  await open()
  await search.press('c')
  const keys = ['a', 't', 'Backspace', 'Backspace']
  let pressed = 0
  await time('keystroke in the search', 12, () => ann.page.keyboard.press(keys[pressed++ % keys.length]!))
  await ann.close()
}

it('without custom emoji', () => measure('none', 'grinning'))

it('with 5,000 custom emoji', async () => {
  // Those that sort first have their own images, and the others are aliases, which are faster to add.
  const dir = join(cluster.dir, 'emoji')
  mkdirSync(dir)
  const name = (n: number) => `cat${String(n).padStart(4, '0')}`
  for (let n = 0; n < 100; n++) writeFileSync(join(dir, `${name(n)}.gif`), animatedGif(n))
  const aliases = Array.from({ length: 4_900 }, (_, n) => [name(n + 100), `alias:${name(n % 100)}`])
  writeFileSync(join(dir, 'list.json'), JSON.stringify({ emoji: Object.fromEntries(aliases) }))
  const began = performance.now()
  await cluster.run('emoji', 'import', dir, '--workspace', 'acme')
  rows['import'] = { '5,000': `${((performance.now() - began) / 1000).toFixed(1)} s` }
  await measure('5,000', name(0))
})
