import { existsSync } from 'node:fs'
import { chromium, type Browser, type BrowserContext, type Locator, type Page } from 'playwright-core'

const programs = [
  process.env.CHROMIUM ?? '',
  '/usr/bin/chromium',
  '/usr/bin/chromium-browser',
  '/usr/bin/google-chrome',
]

export async function openBrowser(): Promise<Browser> {
  const executablePath = programs.find((p) => p && existsSync(p))
  if (!executablePath) throw new Error('Chromium not found: run apt-get install chromium, or set CHROMIUM to its path')
  // Root can't have a sandbox, and CI is root.
  return chromium.launch({
    executablePath,
    args: process.getuid?.() === 0 ? ['--no-sandbox'] : [],
  })
}

/** Has the machine under all pages of a browser sleep: none of their clocks runs. */
export async function sleep(browser: Browser, ms: number): Promise<void> {
  const devtools = await browser.newBrowserCDPSession()
  const { processInfo } = await devtools.send('SystemInfo.getProcessInfo')
  const pages = processInfo.filter((p) => p.type === 'renderer').map((p) => p.id)
  for (const id of pages) process.kill(id, 'SIGSTOP')
  await new Promise((resolve) => setTimeout(resolve, ms))
  for (const id of pages) process.kill(id, 'SIGCONT')
}

/** Somebody with a browser of their own. Finds things by the names that a screen reader says. */
export class Person {
  private constructor(
    readonly context: BrowserContext,
    readonly page: Page,
  ) {}

  static async enter(browser: Browser, link: string): Promise<Person> {
    const p = await Person.sitDown(browser)
    await p.comeIn(link)
    return p
  }

  /** With an empty window. */
  static async sitDown(browser: Browser): Promise<Person> {
    const context = await browser.newContext({
      locale: 'en-GB',
      viewport: { width: 1280, height: 800 },
    })
    const page = await context.newPage()
    const p = new Person(context, page)
    page.on('pageerror', (err) => p.errors.push(String(err)))
    return p
  }

  async comeIn(link: string): Promise<void> {
    await this.page.goto(link)
    await this.page.getByRole('button', { name: /^Sign in to / }).click()
    await this.composer.waitFor()
  }

  /** What went wrong in the page's scripts. */
  readonly errors: string[] = []

  get composer(): Locator {
    return this.page.getByRole('main').getByRole('textbox', { name: /^Message/ })
  }

  get messages(): Locator {
    return this.page.getByRole('main')
  }

  /** The pane beside the messages. */
  get pane(): Locator {
    return this.page.getByRole('complementary')
  }

  channel(name: string): Locator {
    return this.page
      .getByRole('navigation', { name: 'Channels' })
      .getByRole('button', { name: new RegExp(`^${name}(,|$)`) })
  }

  async open(name: string): Promise<void> {
    await this.channel(name).click()
    await this.page.getByRole('textbox', { name: new RegExp(`^Message.*${name}`) }).waitFor()
  }

  async say(text: string): Promise<void> {
    await this.composer.fill(text)
    await this.composer.press('Enter')
  }

  async sees(text: string): Promise<void> {
    await this.messages.getByText(text, { exact: true }).first().waitFor()
  }

  /** Texts of the messages that are in the page, in their order. */
  async texts(pattern: RegExp): Promise<string[]> {
    return this.messages.getByText(pattern).allInnerTexts()
  }

  /** Strikes keys without waiting for the page, as fast fingers do. `Control+k` is one, `gen` are three. */
  async strike(...texts: string[]): Promise<void> {
    const devtools = await this.context.newCDPSession(this.page)
    const keys = texts.flatMap((text) => (/^[A-Z]/.test(text) ? [text] : [...text]))
    await Promise.all(
      keys.map((name) => {
        const key = name.split('+').at(-1) ?? name
        const modifiers = name.startsWith('Control+') ? 2 : 0
        const text = key === 'Enter' ? '\r' : modifiers ? undefined : key
        const windowsVirtualKeyCode = key === 'Enter' ? 13 : key.toUpperCase().charCodeAt(0)
        return devtools.send('Input.dispatchKeyEvent', { type: 'keyDown', key, modifiers, text, windowsVirtualKeyCode })
      }),
    )
    await devtools.detach()
  }

  /** The processor's time, in ms, that something costs the page: about the same on a busy machine. */
  async work(run: () => Promise<unknown>): Promise<number> {
    const devtools = await this.context.newCDPSession(this.page)
    await devtools.send('Performance.enable', { timeDomain: 'threadTicks' })
    const spent = async () => {
      const { metrics } = await devtools.send('Performance.getMetrics')
      return metrics.find((m) => m.name === 'TaskDuration')?.value ?? 0
    }
    const before = await spent()
    await run()
    const after = await spent()
    await devtools.detach()
    return (after - before) * 1000
  }

  /** What the page holds on to: megabytes of scripts' memory, and elements. */
  async weight(): Promise<{ mb: number; nodes: number }> {
    const devtools = await this.context.newCDPSession(this.page)
    await devtools.send('HeapProfiler.enable')
    await devtools.send('HeapProfiler.collectGarbage')
    const { usedSize } = await devtools.send('Runtime.getHeapUsage')
    const { nodes } = await devtools.send('Memory.getDOMCounters')
    await devtools.detach()
    return { mb: usedSize / 2 ** 20, nodes }
  }

  /** Looks at another window. */
  async lookAway(): Promise<void> {
    await this.page.evaluate(() => {
      document.hasFocus = () => false
      dispatchEvent(new Event('blur'))
    })
  }

  async close(): Promise<void> {
    await this.context.close()
  }
}
