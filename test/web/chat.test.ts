import type { Browser } from 'playwright-core'
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest'
import { Cluster, FaultProxy, until } from './cluster'
import { openBrowser, User } from './user'

const cluster = new Cluster()
let browser: Browser
const people: User[] = []

/** Lets somebody in, and out at the end of the test. */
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

describe('coming in', () => {
  it('works by a link, once, and lasts over a reload; a preview does not use it up', async () => {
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

  it('keeps two people of one browser apart', async () => {
    const ann = await enter('ann')
    const second = await ann.context.newPage()
    await second.goto(await cluster.link('dave'))
    await second.getByRole('button', { name: /^Sign in to / }).click()
    await second.getByRole('textbox', { name: /^Message/ }).waitFor()
    const sessions = await second.evaluate(async () => (await fetch('/api/v1/sessions')).json())
    expect(sessions.sessions.map((s: { user: { name: string } }) => s.user.name).sort()).toEqual(['ann', 'dave'])
  })
})

describe('two people in two regions', () => {
  it('talk, and answer in a thread, whose badge goes with the reading and stays away', async () => {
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
      10_000,
      async () => (await badge.getAttribute('aria-label'))?.includes('1 mention') ?? false,
    )
    await ann.open('general')
    await ann.messages.getByRole('button', { name: /1 reply/ }).click()
    await ann.pane.getByText('@ann, I am').waitFor()
    await until('the badge goes', 10_000, async () => !(await badge.getAttribute('aria-label'))?.includes('mention'))
    await ann.page.reload()
    await ann.composer.waitFor()
    expect(await badge.getAttribute('aria-label')).not.toContain('mention')
  })
})

describe('somebody who looks elsewhere', () => {
  it('is asked whether to be told of mentions, then is, and led to them', async () => {
    const ann = await enter('ann')
    await ann.context.grantPermissions(['notifications'], { origin: new URL(ann.page.url()).origin })
    await ann.page.reload()
    await ann.open('random')
    await ann.page.evaluate(() => navigator.serviceWorker.ready)
    await ann.blur()
    await cluster.post('bob', 'general', ['@ann, this one you miss'])
    await ann.page.getByRole('button', { name: 'Turn on' }).click()
    await cluster.post('bob', 'general', ['nobody is called', '@ann, *look* here'])
    const told = () =>
      ann.page.evaluate(async () => {
        const worker = await navigator.serviceWorker.ready
        return (await worker.getNotifications()).map((n) => [n.title, n.body])
      })
    await expect.poll(told, { timeout: 10_000 }).toEqual([['bob mentioned you in #general', '@ann, look here']])
    const worker = ann.context.serviceWorkers()[0]
    await worker?.evaluate(async () => {
      const scope = self as unknown as { registration: ServiceWorkerRegistration }
      const [notification] = await scope.registration.getNotifications()
      dispatchEvent(Object.assign(new Event('notificationclick'), { notification, waitUntil: () => undefined }))
    })
    await expect.poll(() => inView(ann, '@ann, look here'), { timeout: 10_000 }).toBe(true)
    expect(await told()).toEqual([])
  })
})

describe('a page', () => {
  it('can be installed as an app', async () => {
    const ann = await enter('ann')
    await ann.page.evaluate(() => navigator.serviceWorker.ready)
    const devtools = await ann.context.newCDPSession(ann.page)
    const { installabilityErrors } = await devtools.send('Page.getInstallabilityErrors')
    // Each person here has a private window, in which nothing can be.
    expect(installabilityErrors.map((e) => e.errorId)).toEqual(['in-incognito'])
    const { errors } = await devtools.send('Page.getAppManifest')
    expect(errors).toEqual([])
  })

  it('has the letters that follow Ctrl+K in its field, and Enter leads there', async () => {
    const ann = await enter('ann')
    await ann.open('random')
    await ann.pressKeys('Control+k', 'gen', 'Enter')
    await ann.page.getByRole('textbox', { name: /^Message.*general/ }).waitFor()
    expect(await ann.composer.inputValue()).toBe('')
    await ann.open('random')
    expect(await ann.composer.inputValue()).toBe('')
  })
})

describe('a line that breaks', () => {
  it('is told after a while, and nothing written meanwhile is lost, or there twice', async () => {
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

  it('shows nothing when the edge is killed', async () => {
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

  it('shows nothing while the workspace moves to another cell', async () => {
    const [ann, bob] = await Promise.all([enter('ann'), enter('bob', 'us')])
    await Promise.all([ann.open('general'), bob.open('general')])
    await Promise.all([watchStatus(ann), watchStatus(bob)])
    const to = cluster.info.workspaces[0]?.cell === 'eu-1' ? 'eu-2' : 'eu-1'
    let moved = false
    const move = cluster.run('workspace', 'move', 'acme', '--to', to).finally(() => (moved = true))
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
  it('begins at the first unread message, and marks nothing by itself', async () => {
    const carol = await enter('carol')
    await carol.open('general')
    await cluster.post('bob', 'general', ['the last one read'])
    await toEnd(carol, 'the last one read')
    await until('it is read', 10_000, async () => (await unread(carol)) === 0)
    await carol.open('incidents')
    await cluster.post('bob', 'general', numbers(1, 120))
    await until('the badge counts', 10_000, async () => (await unread(carol)) === 120)
    await carol.open('general')
    await carol.messages.getByText('no 1', { exact: true }).waitFor()
    await expect.poll(() => inView(carol, 'no 1')).toBe(true)
    expect(await unread(carol)).toBeGreaterThan(50)
  })

  it('keeps its place while older messages load, and shows new ones at the end', async () => {
    await cluster.post('bob', 'random', numbers(1, 250))
    const ann = await enter('ann')
    await ann.open('random')
    await cluster.post('bob', 'random', ['the newest'])
    await ann.page.reload()
    await ann.composer.waitFor()
    await toEnd(ann, 'the newest')
    await cluster.post('bob', 'random', ['one more'])
    await expect.poll(() => inView(ann, 'one more'), { timeout: 10_000 }).toBe(true)
    await ann.post('and mine')
    await expect.poll(() => inView(ann, 'and mine'), { timeout: 10_000 }).toBe(true)
    // Up by the wheel, as people do, for some pages: whatever is loaded, a line moves only as far as the wheel says.
    await ann.messages.getByText('and mine', { exact: true }).hover()
    const moved = await ann.page.evaluate(wheelUp)
    expect(moved.rows).toBeGreaterThan(40)
    expect(moved.most).toBeLessThanOrEqual(2)
  }, 180_000)

  it('has drafts after switching and after a reload', async () => {
    const ann = await enter('ann')
    await ann.open('general')
    await ann.composer.fill('half a thou')
    await ann.open('random')
    await ann.open('general')
    expect(await ann.composer.inputValue()).toBe('half a thou')
    await ann.page.reload()
    await ann.composer.waitFor()
    expect(await ann.composer.inputValue()).toBe('half a thou')
    await ann.composer.fill('')
  })

  it('is never blank while channels are switched', async () => {
    const ann = await enter('ann')
    await ann.open('random')
    await ann.open('general')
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

  it('goes from a search hit to the message with what was around it', async () => {
    await cluster.post('bob', 'incidents', [...numbers(1, 80), 'the zeppelin landed', ...numbers(81, 160)])
    const bob = await enter('bob')
    await until('it is found', 20_000, async () => {
      const found = await cluster.run('search', '--workspace', 'acme', '--user', 'bob', 'zeppelin')
      return found.includes('zeppelin')
    })
    await bob.page.keyboard.press('Control+k')
    await bob.page.getByRole('combobox').fill('zeppelin')
    await bob.page.getByText(/Search messages for/).click()
    await bob.pane
      .getByText(/zeppelin/)
      .first()
      .click()
    await bob.sees('the zeppelin landed')
    await expect.poll(() => inView(bob, 'the zeppelin landed')).toBe(true)
    await bob.sees('no 80')
    await bob.sees('no 81')
  })
})

/**
 * Scrolls up in steps, and looks at the line in the middle: by how many pixels it has moved besides, at most, and
 * how many lines were seen.
 */
async function wheelUp(): Promise<{ most: number; rows: number }> {
  const frame = () => new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)))
  let box = document.querySelector('main article') as HTMLElement
  while (box.scrollHeight <= box.clientHeight || getComputedStyle(box).overflowY === 'visible')
    box = box.parentElement as HTMLElement
  const seen = new Set<string>()
  let most = 0
  for (let n = 0; n < 400 && seen.size < 50; n++) {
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

/** Goes to the newest message, by the button where it isn't in sight. */
async function toEnd(p: User, newest: string): Promise<void> {
  const button = p.page.getByRole('button', { name: /new messages?$|Jump to latest/ })
  await until('the end is there', 40_000, async () => {
    if (await button.isVisible()) await button.click({ timeout: 5_000 }) // it may have gone just now
    return inView(p, newest)
  })
}

async function unread(p: User): Promise<number> {
  const label = (await p.channel('general').getAttribute('aria-label')) ?? ''
  return Number(/(\d+) unread messages?/.exec(label)?.[1] ?? 0)
}

/** Whether the last message that says so can be seen now. One that isn't on the page is not waited for. */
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

/** Notes whatever the page says of its connection. */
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
