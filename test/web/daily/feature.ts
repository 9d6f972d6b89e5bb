import type { Locator, Page } from 'playwright-core'
import { expect } from 'vitest'
import { defects } from '../axe'
import type { Cluster } from '../cluster'
import { widths } from '../screens'
import type { User } from '../user'

/** Ann is an admin at the European edge, and Bob is a member at the American edge. Both start in #general. */
export interface Team {
  readonly cluster: Cluster
  readonly ann: User
  readonly bob: User
}

/** The default export of each other file in this folder. */
export interface Feature {
  /** The tests that run in order before the failover, by name. */
  readonly use: Record<string, (team: Team) => Promise<void>>
  /** Checks in new browser sessions that the failover kept everything that `use` stored. */
  readonly verify: (team: Team) => Promise<void>
}

export const button = (scope: Page | Locator, name: string | RegExp) => scope.getByRole('button', { name, exact: true })
export const row = (scope: Locator, text: string) => scope.getByRole('article').filter({ hasText: text })
export const dialog = (u: User) => u.page.getByRole('dialog')
export const gone = (locator: Locator) => locator.waitFor({ state: 'detached' })

/** Clicks a button in a message's toolbar, and then an item of the menu that it opens. */
export async function act(message: Locator, tool: string, item?: string): Promise<void> {
  await message.focus()
  await message.hover()
  await button(message, tool).click()
  if (item) await message.page().getByRole('menuitem', { name: item }).click()
}

/** Creates a public channel for Ann and Bob, opens it for both, and returns its ID. */
export async function openNewChannel({ cluster, ann, bob }: Team, name: string): Promise<string> {
  const { id } = await cluster.request<{ id: string }>('ann', 'channels', { name })
  await cluster.request('bob', `channels/${id}/join`, {})
  await Promise.all([ann.open(name), bob.open(name)])
  await button(bob.messages, '2 members').waitFor()
  return id
}

/** Checks the screen with axe. If SHOTS names a folder, it also checks it at phone width, and saves both in both themes. */
export async function shot({ page }: User, name: string): Promise<void> {
  await page.emulateMedia({ reducedMotion: 'reduce' }) // axe must not see a color in transition
  const found = await defects(page, `daily-${name}-laptop`)
  if (process.env.SHOTS) {
    await page.setViewportSize(widths.phone)
    found.push(...(await defects(page, `daily-${name}-phone`)))
    await page.setViewportSize(widths.laptop)
  }
  await page.emulateMedia({ colorScheme: null, reducedMotion: null })
  expect.soft(found, name).toEqual([])
}
