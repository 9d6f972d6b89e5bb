import type { Browser } from 'playwright-core'
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest'
import { Cluster, FaultProxy, until } from './cluster'
import { draftOf, inFirefox, openBrowser, User } from './user'

const cluster = new Cluster()
let browser: Browser
const people: User[] = []

/** Signs a user in and closes their browser context when the test ends. */
async function enter(name: string, region = 'eu', at = ''): Promise<User> {
  const p = await User.createSignedIn(browser, await cluster.link(name, region, at))
  people.push(p)
  return p
}

beforeAll(async () => {
  await Promise.all([cluster.start(), openBrowser().then((b) => (browser = b))])
})

afterEach(async () => {
  const errors = people.flatMap((p) => p.errors)
  await Promise.all(people.splice(0).map((p) => p.close()))
  expect(errors).toEqual([])
})

afterAll(async () => {
  await browser?.close()
  await cluster.stop()
})

const numbers = (from: number, to: number) => Array.from({ length: to - from + 1 }, (_, i) => `no ${from + i}`)

describe('sign-in', () => {
  it('uses a single-use link that a preview does not consume, and survives a reload', async () => {
    const link = await cluster.link('erin')
    expect((await fetch(link)).status).toBe(200)
    const erin = await User.createSignedIn(browser, link)
    people.push(erin)
    await erin.post('hello, I am new')
    await erin.sees('hello, I am new')
    expect(erin.page.url()).not.toContain('#in=')
    await erin.page.reload()
    await erin.sees('hello, I am new')
    const other = await browser.newContext()
    const page = await other.newPage()
    await page.goto(link)
    await page.getByText('Ask for a new one').first().waitFor()
    await other.close()
  })

  it('isolates two users in the same browser', async () => {
    const ann = await enter('ann')
    const second = await ann.context.newPage()
    await second.goto(await cluster.link('dave'))
    await second.getByRole('button', { name: /^Sign in to / }).click()
    await second.getByRole('textbox', { name: /^Message/ }).waitFor()
    const sessions = await second.evaluate(async () => (await fetch('/api/v1/sessions')).json())
    expect(sessions.sessions.map((s: { user: { name: string } }) => s.user.name).sort()).toEqual(['ann', 'dave'])
  })
})

describe('two users in different regions', () => {
  it('exchange messages and thread replies, and reading the thread clears its badge permanently', async () => {
    const [ann, bob] = await Promise.all([enter('ann', 'eu'), enter('bob', 'us')])
    await Promise.all([ann.open('general'), bob.open('general')])
    await ann.post('is *anybody* there?')
    await bob.sees('is anybody there?')
    const said = bob.messages.getByRole('article').filter({ hasText: 'is anybody there?' })
    await said.hover()
    await said.getByRole('button', { name: 'Reply in thread' }).click()
    await bob.pane.getByRole('textbox').fill('@ann, I am')
    await bob.pane.getByRole('textbox').press('Enter')
    await ann.open('random')
    const badge = ann.channel('general')
    await until(
      'the mention shows',
      30_000,
      async () => (await badge.getAttribute('aria-label'))?.includes('1 mention') ?? false,
    )
    await ann.open('general')
    await ann.messages.getByRole('button', { name: /1 reply/ }).click()
    await ann.pane.getByRole('article').getByText('@ann, I am').waitFor()
    await until('the badge goes', 30_000, async () => !(await badge.getAttribute('aria-label'))?.includes('mention'))
    await until('the server has the read state', 30_000, async () => {
      const { channels } = await cluster.request<{ channels: { mention_count: number }[] }>('ann', 'unread')
      return channels.every((c) => !c.mention_count)
    })
    await ann.page.reload()
    await ann.composer.waitFor()
    // The page shows its cached sidebar, which may be older, until the server's counts arrive.
    await expect.poll(() => badge.getAttribute('aria-label'), { timeout: 30_000 }).not.toContain('mention')
  })
})

describe('a user whose tab is in the background', () => {
  it('is prompted to enable notifications, is notified of a mention, and can open it', async () => {
    const ann = await enter('ann')
    await ann.context.grantPermissions(['notifications'], { origin: new URL(ann.page.url()).origin })
    await ann.page.reload()
    await ann.open('random')
    await ann.page.evaluate(() => navigator.serviceWorker.ready)
    await ann.blur()
    await cluster.post('bob', 'general', ['@ann, this one you miss'])
    await ann.messages.getByRole('button', { name: 'Turn on' }).click()
    await cluster.post('bob', 'general', ['nobody is called', '@ann, *look* here'])
    const told = () => ann.notifications()
    await expect.poll(told).toEqual([['bob mentioned you in #general', '@ann, look here']])
    if (inFirefox) return // its protocol cannot run code in a worker
    for (const worker of ann.context.serviceWorkers())
      await worker.evaluate(async () => {
        const scope = self as unknown as { registration: ServiceWorkerRegistration }
        for (const notification of await scope.registration.getNotifications())
          dispatchEvent(Object.assign(new Event('notificationclick'), { notification, waitUntil: () => undefined }))
      })
    await expect.poll(() => inView(ann, '@ann, look here')).toBe(true)
    expect(await told()).toEqual([])
  })
})

describe('a page', () => {
  it.skipIf(inFirefox)('can be installed as an app', async () => {
    const ann = await enter('ann')
    await ann.page.evaluate(() => navigator.serviceWorker.ready)
    const devtools = await ann.context.newCDPSession(ann.page)
    const { installabilityErrors } = await devtools.send('Page.getInstallabilityErrors')
    // Test users run in incognito windows, which cannot install apps.
    expect(installabilityErrors.map((e) => e.errorId)).toEqual(['in-incognito'])
    const { errors } = await devtools.send('Page.getAppManifest')
    expect(errors).toEqual([])
  })

  it.skipIf(inFirefox)('captures keystrokes right after Ctrl+K and opens the match on Enter', async () => {
    const ann = await enter('ann')
    await ann.open('random')
    await ann.pressKeys('Control+k', 'gen', 'Enter')
    await ann.page.getByRole('textbox', { name: /^Message.*general/ }).waitFor()
    expect(await draftOf(ann.composer)).toBe('')
    await ann.open('random')
    expect(await draftOf(ann.composer)).toBe('')
  })
})

describe('a connection failure', () => {
  it('is reported after a delay, and messages sent during it are neither lost nor duplicated', async () => {
    const line = await new FaultProxy(cluster.edge('eu')).open()
    const [ann, bob] = await Promise.all([enter('ann', 'eu', line.url), enter('bob', 'us')])
    await Promise.all([ann.open('general'), bob.open('general')])
    await ann.page.evaluate(() => navigator.serviceWorker.ready)
    line.cut()
    await ann.context.setOffline(true)
    for (const text of ['off 1', 'off 2', 'off 3']) await ann.post(text)
    await ann.sees('off 3')
    await ann.page.getByText('You are offline').waitFor()
    await bob.post('while ann was away')
    await ann.page.reload().catch(() => undefined)
    await ann.sees('off 3')
    line.restore()
    await ann.context.setOffline(false)
    await bob.sees('off 3')
    await ann.sees('while ann was away')
    for (const p of [ann, bob]) expect(await p.texts(/^off \d$/)).toEqual(['off 1', 'off 2', 'off 3'])
    line.close()
  })

  it('is not shown when the edge is killed', async () => {
    const edge = await cluster.extraEdge()
    const [ann, bob] = await Promise.all([enter('ann', 'eu', edge.url), enter('bob', 'us')])
    await Promise.all([ann.open('general'), bob.open('general')])
    await ann.post('before')
    await bob.sees('before')
    await watchStatus(ann)
    edge.kill()
    await ann.post('after')
    await bob.sees('after')
    await bob.post('and back')
    await ann.sees('and back')
    expect(await statuses(ann)).toEqual([])
    expect(await ann.texts(/^after$/)).toEqual(['after'])
  })

  it('is not shown while the workspace moves to another cell', async () => {
    const [ann, bob] = await Promise.all([enter('ann'), enter('bob', 'us')])
    await Promise.all([ann.open('general'), bob.open('general')])
    await Promise.all([watchStatus(ann), watchStatus(bob)])
    const to = cluster.info.workspaces[0]?.cell === 'eu-1' ? 'eu-2' : 'eu-1'
    let moved = false
    const move = cluster.move(to).finally(() => (moved = true))
    let n = 0
    while (!moved || n < 10) {
      await (n % 2 ? ann : bob).post(`moving ${n++}`)
      await ann.page.waitForTimeout(100)
    }
    await move
    await Promise.all([ann.sees(`moving ${n - 1}`), bob.sees(`moving ${n - 1}`)])
    const want = Array.from({ length: n }, (_, i) => `moving ${i}`)
    for (const p of [ann, bob]) {
      expect(await statuses(p)).toEqual([])
      const all = await p.texts(/^moving \d+$/)
      expect(new Set(all).size).toBe(all.length)
      expect([...all].sort()).toEqual(want.filter((t) => all.includes(t)).sort())
    }
  })
})

describe('reading', () => {
  it('starts at the first unread message and does not mark messages read automatically', async () => {
    const carol = await enter('carol')
    await carol.open('general')
    await cluster.post('bob', 'general', ['the last one read'])
    await toEnd(carol, 'the last one read')
    await until('it is read', 30_000, async () => (await unread(carol)) === 0)
    await carol.open('incidents')
    await cluster.post('bob', 'general', numbers(1, 120))
    await until('the badge counts', 30_000, async () => (await unread(carol)) === 120)
    await carol.open('general')
    await carol.messages.getByText('no 1', { exact: true }).waitFor()
    await expect.poll(() => inView(carol, 'no 1')).toBe(true)
    expect(await unread(carol)).toBeGreaterThan(50)
  })

  it('keeps the scroll position while older messages load, and shows new ones at the bottom', async () => {
    await cluster.post('bob', 'random', numbers(1, 250))
    const ann = await enter('ann')
    await ann.open('random')
    await cluster.post('bob', 'random', ['the newest'])
    await ann.page.reload()
    await ann.composer.waitFor()
    await toEnd(ann, 'the newest')
    await cluster.post('bob', 'random', ['one more'])
    await expect.poll(() => inView(ann, 'one more')).toBe(true)
    await ann.post('and mine')
    await expect.poll(() => inView(ann, 'and mine')).toBe(true)
    // Scroll up several pages with the wheel. Loading history must not shift the visible messages.
    // Each older page arrives only after the list has reached its top, as on a slow network.
    await ann.messages.getByText('Sending').waitFor({ state: 'detached' })
    await ann.page.route(/[?&]before=/, async (route) => {
      const list = ann.messages.locator('xpath=descendant-or-self::section').first()
      await until('the list is at its top', 30_000, () => list.evaluate((box) => box.scrollTop === 0))
      await route.continue()
    })
    await ann.messages.getByText('and mine', { exact: true }).hover()
    const moved = await ann.page.evaluate(wheelUp)
    await ann.page.unrouteAll({ behavior: 'ignoreErrors' })
    expect(moved.rows).toBeGreaterThan(40)
    expect(moved.most).toBeLessThanOrEqual(2)
  })

  it('preserves drafts across channel switches and reloads', async () => {
    const ann = await enter('ann')
    await ann.open('general')
    await ann.composer.fill('half a thou')
    await ann.open('random')
    await ann.open('general')
    expect(await draftOf(ann.composer)).toBe('half a thou')
    await ann.page.reload()
    await ann.composer.waitFor()
    expect(await draftOf(ann.composer)).toBe('half a thou')
    await ann.composer.fill('')
  })

  it('never renders an empty list during a channel switch', async () => {
    const ann = await enter('ann')
    for (const name of ['random', 'general']) {
      await ann.open(name)
      await ann.page.locator('main article').first().waitFor()
    }
    for (const name of ['random', 'general', 'random', 'general']) {
      await ann.channel(name).click()
      // The next frame already has messages.
      const shown = await ann.page.evaluate(
        () =>
          new Promise<number>((resolve) =>
            requestAnimationFrame(() =>
              requestAnimationFrame(() => resolve(document.querySelectorAll('main article').length)),
            ),
          ),
      )
      expect(shown).toBeGreaterThan(0)
    }
  })

  it('opens a search result with its surrounding messages', async () => {
    await cluster.post('bob', 'incidents', [...numbers(1, 80), 'the zeppelin landed', ...numbers(81, 160)])
    const bob = await enter('bob')
    await until('it is found', 20_000, async () => {
      const found = await cluster.run('search', '--workspace', 'acme', '--user', 'bob', 'zeppelin')
      return found.includes('zeppelin')
    })
    await bob.page.keyboard.press('Control+k')
    await bob.page.getByRole('combobox').fill('zeppelin')
    await bob.page.getByText(/Search messages for/).click()
    await bob.messages.getByRole('listitem').getByText(/zeppelin/).click()
    await bob.composer.waitFor()
    await expect.poll(() => inView(bob, 'the zeppelin landed')).toBe(true)
    await bob.sees('no 80')
    await bob.sees('no 81')
  })
})

/**
 * Scrolls up in steps while tracking the middle row. Returns the largest unexpected shift in pixels and the number of
 * rows seen.
 */
async function wheelUp(): Promise<{ most: number; rows: number }> {
  const frame = () => new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)))
  let box = document.querySelector('main article') as HTMLElement
  while (box.scrollHeight <= box.clientHeight || getComputedStyle(box).overflowY === 'visible')
    box = box.parentElement as HTMLElement
  const seen = new Set<string>()
  let most = 0
  for (const deadline = performance.now() + 90_000; performance.now() < deadline && seen.size < 50; ) {
    const { top, height } = box.getBoundingClientRect()
    const middle = [...box.querySelectorAll('article')].find((a) => a.getBoundingClientRect().bottom > top + height / 2)
    if (!middle) break
    seen.add(middle.textContent ?? '')
    const before = middle.getBoundingClientRect().top
    const step = Math.min(120, box.scrollTop)
    box.scrollTop -= step
    await frame()
    await frame()
    if (middle.isConnected) most = Math.max(most, Math.abs(middle.getBoundingClientRect().top - before - step))
  }
  return { most, rows: seen.size }
}

/** Jumps to the newest message, using the button if the message is not visible. */
async function toEnd(p: User, newest: string): Promise<void> {
  const button = p.page.getByRole('button', { name: /new messages?$|Jump to latest/ })
  await until('the end is there', 40_000, async () => {
    if (await button.isVisible()) await button.click({ timeout: 5_000 }) // the button may have just disappeared
    return inView(p, newest)
  })
}

async function unread(p: User): Promise<number> {
  const label = (await p.channel('general').getAttribute('aria-label')) ?? ''
  return Number(/(\d+) unread messages?/.exec(label)?.[1] ?? 0)
}

/** Reports whether the last message with this text is in the viewport. Does not wait for it to render. */
function inView(p: User, text: string): Promise<boolean> {
  return p.messages.getByText(text, { exact: true }).evaluateAll((all) => {
    const last = all.at(-1)
    if (!last) return false
    const { top, bottom } = last.getBoundingClientRect()
    const composer =
      document.querySelector('main textarea, main [role=textbox]')?.getBoundingClientRect().top ?? innerHeight
    return top >= 0 && bottom <= composer
  })
}

/** Records every connection status that the page displays. */
async function watchStatus(p: User): Promise<void> {
  await p.page.evaluate(() => {
    const said: string[] = []
    Object.assign(window, { said })
    const inspect = () => {
      const found = /Connection lost[^\n]*|You are offline[^\n]*|session has ended/.exec(document.body.innerText)
      if (found && !said.includes(found[0])) said.push(found[0])
    }
    new MutationObserver(inspect).observe(document.body, {
      childList: true,
      subtree: true,
      characterData: true,
    })
  })
}

function statuses(p: User): Promise<string[]> {
  return p.page.evaluate(() => (window as unknown as { said: string[] }).said)
}
