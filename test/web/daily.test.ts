import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import type { Browser } from 'playwright-core'
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import { Cluster, until } from './cluster'
import type { Feature, Team } from './daily/feature'
import { openBrowser, User } from './user'

/**
 * Two users use the features in `daily/` on a workspace with a standby. The workspace then fails over and moves, and
 * new sessions must find everything. FEATURE=search,sidebar selects files.
 */
const only = process.env.FEATURE?.split(',')
const names = readdirSync(join(import.meta.dirname, 'daily'))
  .map((file) => file.replace(/\.ts$/, ''))
  .filter((name) => name !== 'feature' && (!only || only.includes(name)))
const features = new Map<string, Feature>()
for (const name of names) features.set(name, ((await import(`./daily/${name}.ts`)) as { default: Feature }).default)

const cluster = new Cluster()
let browser: Browser
let team: Team

async function signIn(name: string, region: string): Promise<User> {
  const user = await User.createSignedIn(browser, await cluster.link(name, region))
  user.context.setDefaultTimeout(Number(process.env.TIMEOUT_MS ?? 30_000))
  return user
}

async function startSessions() {
  await Promise.all([team?.ann.close(), team?.bob.close()])
  const [ann, bob] = await Promise.all([signIn('ann', 'eu'), signIn('bob', 'us')])
  team = { cluster, ann, bob }
}

/** Gives each feature the same start, whatever the previous one left open. */
async function openGeneral() {
  await Promise.all(
    [team.ann, team.bob].map(async (user) => {
      await user.page.goto(new URL('/', user.page.url()).href)
      await user.page
        .getByRole('link', { name: /^general(,|$)/ })
        .first()
        .click()
      await user.page.getByRole('textbox', { name: /^Message.*general/ }).waitFor()
    }),
  )
}

async function primary(): Promise<string> {
  const shown = await cluster.run('workspace', 'show', 'acme', '-o', 'json')
  return /"cell":\s*"([^"]+)"/.exec(shown)?.[1] ?? ''
}

beforeAll(async () => {
  await Promise.all([cluster.start(), openBrowser().then((b) => (browser = b))])
  await cluster.run('workspace', 'update', 'acme', '--standby', 'auto')
  await startSessions()
})

afterEach(async ({ task }) => {
  const { SHOTS: shots } = process.env
  if (shots && task.result?.state === 'fail')
    for (const name of ['ann', 'bob'] as const)
      await team[name].page.screenshot({ path: join(shots, `failed-${task.name.replace(/\W+/g, '-')}-${name}.png`) })
  expect([...team.ann.errors.splice(0), ...team.bob.errors.splice(0)]).toEqual([])
})

afterAll(async () => {
  await browser?.close()
  await cluster.stop()
})

describe.for([...features])('%s', ([, feature]) => {
  beforeAll(openGeneral)
  for (const [name, use] of Object.entries(feature.use)) test(name, () => use(team))
})

describe('after a failover and a move', () => {
  beforeAll(async () => {
    const before = await primary()
    await cluster.run('workspace', 'update', 'acme', '--standby', 'auto') // waits if a busy machine degraded the standby
    await cluster.run('workspace', 'failover', 'acme')
    const promoted = await primary()
    expect(promoted).not.toBe(before)
    // A cell that was briefly chosen for the standby refuses a move until it has deleted that copy.
    await until('the workspace has a ready standby and no former copy', 90_000, async () => {
      const copies = await cluster.run('workspace', 'copies', 'acme')
      return copies.includes('standby ready') && !copies.includes('former')
    })
    await cluster.move(['eu-2', 'us-2', 'eu-1'].find((cell) => cell !== before && cell !== promoted) ?? '')
    await startSessions()
  })
  for (const [name, feature] of features)
    test(name, async () => {
      await openGeneral()
      await feature.verify(team)
    })
})
