import type { Browser, BrowserContextOptions, Locator } from 'playwright-core'
import { afterAll, afterEach, beforeAll, expect } from 'vitest'
import { defects } from './axe'
import { Cluster } from './cluster'
import { openBrowser, User } from './user'

export const cluster = new Cluster()
export const phone = { viewport: { width: 390, height: 844 }, hasTouch: true, isMobile: true }
let browser: Browser
const users: User[] = []

/** Gives a test file one cluster and one browser, and closes the users after each test. */
export function useCluster(): void {
  beforeAll(async () => {
    await Promise.all([cluster.start('--regions', 'eu', '--cells', '1'), openBrowser().then((b) => (browser = b))])
  })
  afterEach(async ({ task }) => {
    if (process.env.SHOTS && task.result?.state === 'fail')
      await users[0]?.page.screenshot({ path: `${process.env.SHOTS}/failed-${task.id}.png` })
    const errors = users.flatMap((user) => user.errors)
    await Promise.all(users.splice(0).map((user) => user.close()))
    expect(errors).toEqual([])
  })
  afterAll(async () => {
    await browser?.close()
    await cluster.stop()
  })
}

/** Signs a user in, and opens a path of the workspace. */
export async function enter(
  name: string,
  path: string,
  options: BrowserContextOptions = {},
  origin = '',
): Promise<User> {
  const user = await User.create(browser, { reducedMotion: 'reduce', ...options })
  users.push(user)
  await user.page.goto(await cluster.link(name, 'eu', origin))
  await user.page.getByRole('button', { name: /^Sign in to / }).click()
  await user.page.getByRole('navigation', { name: 'Channels' }).getByRole('link').first().waitFor()
  await user.page.goto(`${origin || cluster.edge('eu')}/w/acme/${path}`)
  return user
}

/** Also signs the browser in to the cluster's second workspace, and opens it. */
export async function addWorkspace({ page, composer }: User): Promise<void> {
  const { slug, users } = cluster.info.workspaces[1]!
  await page.goto(
    JSON.parse(await cluster.run('user', 'link', users[0]!.name, '--workspace', slug, '--region', 'eu', '-o', 'json'))
      .url,
  )
  await page.getByRole('button', { name: /^Sign in to / }).click()
  await composer.waitFor()
}

/** A channel of Bob's with Ann and Carol as members. */
export class Channel {
  private constructor(readonly id: string) {}

  static async create(name: string, members = ['ann', 'carol']): Promise<Channel> {
    const { id } = await cluster.request<{ id: string }>('bob', 'channels', { name })
    if (members.length > 0)
      await cluster.request('bob', `channels/${id}/members`, { user_ids: members.map((m) => cluster.user(m).id) })
    return new Channel(id)
  }

  async post(texts: readonly string[], { root = undefined as string | undefined, by = 'bob' } = {}): Promise<string[]> {
    const ids: string[] = []
    for (const text of texts) {
      const body = { text, thread_root: root }
      ids.push((await cluster.request<{ message_id: string }>(by, `channels/${this.id}/messages`, body)).message_id)
    }
    return ids
  }

  /** Returns Ann's read state on the server. */
  async readState(): Promise<{ last_read_message_id?: string; unread_count: number; mention_count: number }> {
    const { channels } = await cluster.request<{
      channels: { channel_id: string; unread_count: number; mention_count: number }[]
    }>('ann', 'unread')
    return channels.find((c) => c.channel_id === this.id) ?? { unread_count: 0, mention_count: 0 }
  }
}

/** Returns texts such as `line 1`. The one with the number `mention` mentions Ann. */
export const lines = (prefix: string, count: number, mention = 0) =>
  Array.from({ length: count }, (_, i) => `${prefix} ${i + 1}${i + 1 === mention ? ' @ann' : ''}`)

export const row = (scope: Locator, text: string) => scope.getByRole('article', { name: new RegExp(`: ${text}[ ,]`) })

/** Returns the name of the first message that is wholly inside a list's viewport. */
export const topOf = (scope: Locator) =>
  scope.locator('[data-messages]').evaluate((list) => {
    const { top } = list.getBoundingClientRect()
    const first = [...list.querySelectorAll('article, li')].find((part) => part.getBoundingClientRect().top >= top)
    return first?.ariaLabel ?? first?.textContent
  })

export const inView = (part: Locator) =>
  part.evaluate((element) => {
    const [own, list] = [element.getBoundingClientRect(), element.closest('[data-messages]')!.getBoundingClientRect()]
    return own.top >= list.top - 1 && own.bottom <= list.bottom + 1
  })

/** Waits until the page has drawn the effects of the last action. */
export const drawn = ({ page }: User) =>
  page.evaluate(async () => {
    for (let frames = 0; frames < 10; frames++) await new Promise(requestAnimationFrame)
  })

export async function scroll(user: User, scope: Locator, screens: number): Promise<void> {
  for (let n = 0; n < Math.abs(screens) * 2; n++) {
    await scope
      .locator('[data-messages]')
      .evaluate((list, sign) => list.scrollBy(0, (sign * list.clientHeight) / 2), Math.sign(screens))
    await drawn(user)
  }
}

export async function inspect({ page }: User, name: string): Promise<void> {
  expect.soft(await defects(page, name)).toEqual([])
}
