import { execFileSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import type { Browser, Page } from 'playwright-core'
import { afterAll, beforeAll, describe, it } from 'vitest'
import { Cluster, FaultProxy } from './cluster'
import { openBrowser, User, sleep } from './user'

// `make measure-web` prints the client's performance next to its targets. Missing a target does not fail the run.

const cluster = new Cluster()
let browser: Browser
const rows: [string, string, string][] = []

beforeAll(async () => {
  await Promise.all([cluster.start(), openBrowser().then((b) => (browser = b))])
})

afterAll(async () => {
  await browser?.close()
  await cluster.stop()
  const width = Math.max(...rows.map(([what]) => what.length))
  console.log(rows.map(([what, got, must]) => `${what.padEnd(width)}  ${got.padStart(24)}  ${must}`).join('\n'))
})

const median = (ms: number[]) => [...ms].sort((a, b) => a - b)[Math.floor(ms.length / 2)] ?? 0
const shown = (ms: number[]) => `${median(ms).toFixed(1)} ms (max ${Math.max(...ms).toFixed(1)})`

it('first load', () => {
  const sizes = execFileSync('node', [fileURLToPath(new URL('../../web/build/sizes.js', import.meta.url))], {
    encoding: 'utf8',
  })
  rows.push(['first load', /chat.*?([\d.]+ KB) gzip/.exec(sizes)?.[1] ?? '?', '≤ 200 KB'])
})

it('from link to usable, cold cache', async () => {
  const times: number[] = []
  const work: number[] = []
  for (let n = 0; n < 7; n++) {
    const link = await cluster.link('ann')
    const ann = await User.create(browser)
    work.push(
      await ann.cpuTime(async () => {
        const began = performance.now()
        await ann.signIn(link)
        times.push(performance.now() - began)
      }),
    )
    await ann.close()
  }
  rows.push(['from link to usable, cold', shown(times), '≤ 1000 ms'])
  rows.push(['  main thread CPU time', shown(work), ''])
})

/** Measures keystroke latency: the page's processing time (`own`) and the time until the next frame (`all`). */
async function keystrokeLatency(ann: User): Promise<{ own: number[]; all: number[] }> {
  await ann.composer.click()
  await ann.page.evaluate(() => {
    const spent: number[] = []
    Object.assign(window, { spent })
    let pressed = 0
    addEventListener('keydown', () => (pressed = performance.now()), true)
    // Stop timing after the keystroke's handlers and the next frame's layout have run.
    addEventListener(
      'input',
      () => requestAnimationFrame(() => setTimeout(() => spent.push(performance.now() - pressed))),
      true,
    )
  })
  await ann.page.keyboard.type('The quick brown fox jumps over the lazy dog, and @bob looks on.', { delay: 40 })
  return ann.page.evaluate(async () => {
    const all = [...(window as unknown as { spent: number[] }).spent] // exclude the synthetic events below
    const field = document.activeElement as HTMLTextAreaElement
    const own: number[] = []
    for (let n = 0; n < 50; n++) {
      const began = performance.now()
      field.value += 'x'
      field.dispatchEvent(new InputEvent('input', { bubbles: true }))
      await Promise.resolve()
      void field.offsetHeight
      own.push(performance.now() - began)
      await new Promise((resolve) => setTimeout(resolve, 20))
    }
    return { all, own }
  })
}

it('keystroke latency', async () => {
  const ann = await User.createSignedIn(browser, await cluster.link('ann'))
  const { own, all } = await keystrokeLatency(ann)
  rows.push(['keystroke latency: processing', shown(own), '≤ 16 ms'])
  rows.push(['keystroke latency: until next frame', shown(all), ''])
  await ann.close()
})

it('channel switch, cached', async () => {
  const ann = await User.createSignedIn(browser, await cluster.link('ann'))
  for (const name of ['general', 'random']) {
    await ann.open(name)
    for (let n = 0; n < 30; n++) await ann.post(`${name} ${n}`)
    await ann.sees(`${name} 29`)
  }
  const times: number[] = []
  const work: number[] = []
  for (let n = 0; n < 20; n++) {
    work.push(await ann.cpuTime(async () => times.push(await switched(ann.page, n % 2 ? 'random' : 'general'))))
    await ann.page.waitForTimeout(200) // let the overscan rows render after the first frame
  }
  rows.push(['channel switch, cached', shown(times), '≤ 50 ms'])
  rows.push(['  main thread CPU time', shown(work), ''])
  await ann.close()
})

/** Measures the time from clicking a channel until its last message is rendered. */
async function switched(page: Page, name: string): Promise<number> {
  return page.evaluate(async (name) => {
    const button = [...document.querySelectorAll('nav a')].find((b) => b.textContent?.trim() === name) as HTMLElement
    const began = performance.now()
    button.click()
    while (!document.querySelector('main')?.textContent?.includes(`${name} 29`))
      await new Promise(requestAnimationFrame)
    return performance.now() - began
  }, name)
}

it('waking from sleep', async () => {
  const line = await new FaultProxy(cluster.edge('eu')).open()
  const ann = await User.createSignedIn(browser, await cluster.link('ann', 'eu', line.url))
  await ann.open('general')
  await ann.page.waitForTimeout(1_000)
  line.stall()
  const night = sleep(browser, 21_000)
  await cluster.post('bob', 'random', ['and @ann'])
  await cluster.post('bob', 'general', ['after midnight'])
  await night
  const began = performance.now()
  await ann.sees('after midnight')
  const messages = performance.now() - began
  await ann.channel('random').getByText('1', { exact: true }).waitFor()
  rows.push([
    'wake from sleep: messages, unread counts',
    `${messages.toFixed(0)}, ${(performance.now() - began).toFixed(0)} ms`,
    '≤ 2000 ms',
  ])
  await ann.close()
  line.close()
})

describe('a large account', { timeout: 900_000 }, () => {
  interface Seeded {
    users: { name: string; token: string }[]
    channels: { id: string; name: string }[]
  }
  let seeded: Seeded
  let user: User

  beforeAll(async () => {
    const sizes = ['--users', '5', '--channels', '1000', '--members-per-channel', '5']
    seeded = JSON.parse(await cluster.run('seed', '--workspace', 'acme', ...sizes, '-o', 'json')) as Seeded
    user = await User.createSignedIn(browser, await cluster.link('seed-user-1'))
    await user.page.waitForTimeout(3_000)
  }, 300_000)

  /** Posts `count` messages concurrently as the other users. */
  async function postMessages(count: number, where: (n: number) => string): Promise<void> {
    let next = 0
    const one = async () => {
      for (let n = next++; n < count; n = next++) {
        const res = await fetch(`${cluster.edge('eu')}/api/v1/channels/${where(n)}/messages`, {
          method: 'POST',
          headers: { Authorization: `Bearer ${seeded.users[1 + (n % 4)]?.token}` },
          body: JSON.stringify({ text: `message ${n} of a long day, with some words in it` }),
        })
        if (!res.ok) throw new Error(await res.text())
      }
    }
    await Promise.all(Array.from({ length: 24 }, one))
  }

  const grown = (from: { mb: number; nodes: number }, to: { mb: number; nodes: number }) =>
    `${from.mb.toFixed(0)} → ${to.mb.toFixed(0)} MB, ${from.nodes} → ${to.nodes} nodes`

  it('reloads', async () => {
    const times: number[] = []
    for (let n = 0; n < 5; n++) {
      const began = performance.now()
      await user.page.reload({ waitUntil: 'commit' })
      await user.composer.waitFor()
      times.push(performance.now() - began)
    }
    const channels = await user.page
      .getByRole('navigation', { name: 'Channels' })
      .getByRole('listitem')
      .first()
      .getAttribute('aria-setsize')
    rows.push([`reload with ${channels} channels`, shown(times), '≤ 2000 ms'])
  })

  it('keeps memory usage steady over a day of traffic', async () => {
    const id = (n: number) => seeded.channels[n % seeded.channels.length]?.id ?? ''
    await postMessages(2_000, id)
    const before = await user.memoryUsage()
    await postMessages(8_000, id)
    rows.push(['8,000 messages in 1,000 channels', grown(before, await user.memoryUsage()), 'steady'])
    const { own } = await keystrokeLatency(user)
    rows.push(['keystroke latency after those messages', shown(own), '≤ 16 ms'])
  })

  it('scrolls back through a long history', async () => {
    const channel = seeded.channels[1]
    await postMessages(6_000, () => channel?.id ?? '')
    await user.open(channel?.name ?? '')
    await user.page.getByRole('button', { name: /new messages?$|Jump to latest/ }).click()
    const first = await user.page.evaluate(scrollBack, 500)
    const before = await user.memoryUsage()
    const { times, seen } = await user.page.evaluate(scrollBack, 5_000)
    rows.push([`scrolling back over ${first.seen + seen} messages`, grown(before, await user.memoryUsage()), 'steady'])
    rows.push(['  per scroll step', shown(times), ''])
    await user.close()
  })
})

/** Scrolls up through `count` messages and returns the time that each step took to render. */
async function scrollBack(count: number): Promise<{ times: number[]; seen: number }> {
  const box = document.querySelector('main section') as HTMLElement
  const seen = new Set<string>()
  const times: number[] = []
  for (let still = 0; seen.size < count && still < 500; still++) {
    const began = performance.now()
    const size = seen.size
    box.scrollTop -= 300
    await new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)))
    times.push(performance.now() - began)
    for (const a of box.querySelectorAll('article')) seen.add(/message \d+/.exec(a.textContent ?? '')?.[0] ?? '')
    if (seen.size > size) still = 0
  }
  return { times, seen: seen.size }
}
