import { existsSync } from 'node:fs'
import { join } from 'node:path'
import {
  chromium,
  type Browser,
  type BrowserContext,
  type BrowserContextOptions,
  type Locator,
  type Page,
} from 'playwright-core'

const programs = [
  process.env.CHROMIUM ?? '',
  '/usr/bin/chromium',
  '/usr/bin/chromium-browser',
  '/usr/bin/google-chrome',
]

/** `FIREFOX=/usr/bin/firefox-esr` runs a test in Firefox, which lacks Chromium's DevTools protocol. */
export const inFirefox = !!process.env.FIREFOX

export async function openBrowser(...args: string[]): Promise<Browser> {
  if (inFirefox) {
    // Later versions of Playwright send a command that Firefox ESR does not have.
    const { firefox } = await import('playwright-firefox-esr')
    const firefoxUserPrefs = { 'alerts.useSystemBackend': false }
    const options = { channel: 'moz-firefox', executablePath: process.env.FIREFOX, firefoxUserPrefs }
    return (await firefox.launch(options)) as unknown as Browser
  }
  const CHROMIUM = programs.find((p) => p && existsSync(p))
  if (!CHROMIUM) throw new Error('Chromium not found: run apt-get install chromium, or set CHROMIUM to its path')
  // Chromium's sandbox does not work as root, and CI runs as root.
  return chromium.launch({
    executablePath: join(import.meta.dirname, 'launch.sh'),
    env: { ...process.env, CHROMIUM },
    args: process.getuid?.() === 0 ? ['--no-sandbox', ...args] : args,
  })
}

/** Simulates system sleep by suspending the browser's renderer processes. */
export async function sleep(browser: Browser, ms: number): Promise<void> {
  const devtools = await browser.newBrowserCDPSession()
  const { processInfo } = await devtools.send('SystemInfo.getProcessInfo')
  const pages = processInfo.filter((p) => p.type === 'renderer').map((p) => p.id)
  for (const id of pages) process.kill(id, 'SIGSTOP')
  await new Promise((resolve) => setTimeout(resolve, ms))
  for (const id of pages) process.kill(id, 'SIGCONT')
}

/** Returns the text of an editor, with or without formatting. */
export function draftOf(editor: Locator): Promise<string> {
  return editor.evaluate((field) => (field instanceof HTMLTextAreaElement ? field.value : (field.textContent ?? '')))
}

/** A test user with an isolated browser context. It locates elements by their accessible names. */
export class User {
  private constructor(
    readonly context: BrowserContext,
    readonly page: Page,
  ) {}

  static async createSignedIn(browser: Browser, link: string): Promise<User> {
    const p = await User.create(browser)
    await p.signIn(link)
    return p
  }

  /** Creates a user with a blank page. */
  static async create(browser: Browser, options: BrowserContextOptions = {}): Promise<User> {
    const context = await browser.newContext({
      locale: 'en-GB',
      viewport: { width: 1280, height: 800 },
      ...options,
    })
    // Each user has their own screen, but only one of Firefox's windows has the focus.
    if (inFirefox) await context.addInitScript(() => void (document.hasFocus = () => true))
    const page = await context.newPage()
    const p = new User(context, page)
    // Firefox also reports failed requests as errors of the page.
    page.on(
      'pageerror',
      (err) => /request did not succeed|connection to .*ws:/.test(String(err)) || p.errors.push(String(err)),
    )
    return p
  }

  async signIn(link: string): Promise<void> {
    await this.page.goto(link)
    await this.page.getByRole('button', { name: /^Sign in to / }).click()
    await this.composer.waitFor()
  }

  /** Uncaught errors from the page's scripts. */
  readonly errors: string[] = []

  get composer(): Locator {
    return this.page.getByRole('main').getByRole('textbox', { name: /^Message/ })
  }

  get messages(): Locator {
    return this.page.getByRole('main')
  }

  /** The side pane. */
  get pane(): Locator {
    return this.page.getByRole('complementary')
  }

  channel(name: string): Locator {
    return this.page
      .getByRole('navigation', { name: 'Channels' })
      .getByRole('link', { name: new RegExp(`^${name}(,|$)`) })
  }

  async open(name: string): Promise<void> {
    await this.channel(name).click()
    await this.page.getByRole('textbox', { name: new RegExp(`^Message.*${name}`) }).waitFor()
  }

  async post(text: string): Promise<void> {
    await this.composer.fill(text)
    await this.composer.press('Enter')
  }

  async sees(text: string): Promise<void> {
    await this.messages.getByText(text, { exact: true }).first().waitFor()
  }

  /** Returns the text of the rendered messages that match the pattern, in order. */
  async texts(pattern: RegExp): Promise<string[]> {
    return this.messages.getByText(pattern).allInnerTexts()
  }

  /**
   * Sends keystrokes without waiting for the page, like a fast typist. `Control+k` is one keystroke; `gen` is three.
   */
  async pressKeys(...texts: string[]): Promise<void> {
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

  /** Returns the page's CPU time in ms during `run`, which is mostly independent of machine load. */
  async cpuTime(run: () => Promise<unknown>): Promise<number> {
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

  /** Returns the JavaScript heap size in MB and the DOM node count after garbage collection. */
  async memoryUsage(): Promise<{ mb: number; nodes: number }> {
    const devtools = await this.context.newCDPSession(this.page)
    await devtools.send('HeapProfiler.enable')
    await devtools.send('HeapProfiler.collectGarbage')
    const { usedSize } = await devtools.send('Runtime.getHeapUsage')
    const { nodes } = await devtools.send('Memory.getDOMCounters')
    await devtools.detach()
    return { mb: usedSize / 2 ** 20, nodes }
  }

  /** Returns the contents of the page's IndexedDB databases and local storage as JSON. */
  async storedData(): Promise<string> {
    return this.page.evaluate(async () => {
      const result = <T>(request: IDBRequest<T>) =>
        new Promise<T>((resolve, reject) => {
          request.onsuccess = () => resolve(request.result)
          request.onerror = () => reject(request.error)
        })
      const data: unknown[] = [{ ...localStorage }]
      for (const { name = '' } of await indexedDB.databases()) {
        const db = await result(indexedDB.open(name))
        for (const table of db.objectStoreNames)
          data.push(await result(db.transaction(table).objectStore(table).getAll()))
        db.close()
      }
      return JSON.stringify(data)
    })
  }

  /** Returns the title and text of each notification. Without the client's lock, Chromium could drop a new one. */
  notifications(): Promise<string[][]> {
    return this.page.evaluate(() =>
      navigator.locks.request('parley-notifications', async () => {
        const all = await Promise.all(
          (await navigator.serviceWorker.getRegistrations()).map((r) => r.getNotifications()),
        )
        return all.flat().map((n) => [n.title, n.body])
      }),
    )
  }

  /** Simulates switching to another window. */
  async blur(): Promise<void> {
    await this.page.evaluate(() => {
      document.hasFocus = () => false
      dispatchEvent(new Event('blur'))
    })
  }

  async focus(): Promise<void> {
    await this.page.evaluate(() => {
      document.hasFocus = () => true
      dispatchEvent(new Event('focus'))
    })
  }

  async close(): Promise<void> {
    await this.context.close()
  }
}
