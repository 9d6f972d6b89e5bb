import { setTimeout as pause } from 'node:timers/promises'
import type { Browser, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, expect, test, vi } from 'vitest'
import type { Workspace } from '../../web/src/console/api/types'
import { defects } from './axe'
import { until } from './cluster'
import { Machines, type Machine } from './machines'
import { openBrowser, User } from './user'

/** Tests what the console shows while three joined machines slow down and crash. SHOTS=dir saves its screens. */
const timeoutMs = 90_000
vi.setConfig({ testTimeout: 4 * timeoutMs, hookTimeout: 3 * timeoutMs })

/** With acme, they fill the first page of the list. */
const fillerCount = 49

const machines = new Machines()
let browser: Browser
let operator: User | undefined

beforeAll(async () => {
  await machines.allocate()
  const url = `http://127.0.0.1:${machines.at(0).port}`
  await Promise.all([machines.start('--url', url), openBrowser().then((b) => (browser = b))])
  await machines.protected()
})

afterEach(async () => {
  await operator?.context.close()
  expect(operator?.errors ?? []).toEqual([])
})

afterAll(async () => {
  await browser?.close()
  await machines.stop()
})

const json = async <T>(m: Machine, ...args: string[]) => JSON.parse(await m.run(...args, '-o', 'json')) as T
const workspace = (m: Machine, slug: string) => json<Workspace>(m, 'workspace', 'show', slug)
const create = (m: Machine, slug: string, ...flags: string[]) =>
  m.run('workspace', 'create', '--slug', slug, '--region', 'main', ...flags)

/** Machines are named in the order in which they joined. */
const nameOf = (m: Machine) => `main-${machines.all.indexOf(m) + 1}`

async function openConsole(m: Machine): Promise<Page> {
  operator = await User.create(browser)
  const { page } = operator
  page.setDefaultTimeout(timeoutMs)
  await page.goto(await m.run('console'))
  await page.getByRole('button', { name: /^Sign in/ }).click()
  return page
}

/** Navigates without a reload, which would hide a page that does not refresh. */
const go = (page: Page, name: string) => page.getByRole('navigation').getByRole('link', { name }).click()
const healthCard = (page: Page) => page.getByRole('region', { name: 'Health' })
const row = (page: Page, pattern: string) => page.getByRole('row', { name: new RegExp(pattern) })
const inspect = async (page: Page, name: string) => expect(await defects(page, `console-real-${name}`)).toEqual([])

async function confirm(page: Page, action: string, fields: Record<string, string> = {}) {
  await page.getByRole('button', { name: action }).click()
  const dialog = page.getByRole('dialog')
  for (const [label, value] of Object.entries(fields)) await dialog.getByLabel(label).fill(value)
  await dialog.getByRole('button', { name: action }).click()
  await dialog.waitFor({ state: 'hidden' })
}

/** Repeats `step` in the background while `during` runs. */
async function repeat(step: () => Promise<void>, during: () => Promise<void>) {
  const done = new AbortController()
  const background = async () => {
    while (!done.signal.aborted) await step()
  }
  await Promise.all([background(), during().finally(() => done.abort())])
}

/** Stops a machine for 0.9 s, and then lets it run for 0.1 s. */
async function stall(m: Machine) {
  m.process?.kill('SIGSTOP')
  await pause(900)
  m.process?.kill('SIGCONT')
  await pause(100)
}

test('a healthy cluster shows its free disk space, and an open workspace that is deleted says so', async () => {
  const m = machines.at(0)
  await create(m, 'initech')
  const page = await openConsole(m)
  await healthCard(page).getByText('healthy', { exact: true }).waitFor()
  await row(page, '^main-1 healthy active .* [GT]B').waitFor()
  await go(page, 'Workspaces')
  await row(page, '^initech active').getByRole('link', { name: 'initech' }).click()
  await page.getByText('No events are recorded for this workspace.').waitFor()
  await m.run('workspace', 'delete', 'initech', '--yes')
  await page.getByText('This workspace has been deleted.').waitFor()
  expect(await page.getByRole('button', { name: 'Move workspace' }).count()).toBe(0)
})

test('a degraded machine stays in service while evacuation is paused, and is evacuated once it is resumed', async () => {
  const { primary, spare } = await machines.protected()
  const name = nameOf(primary)
  const ann = await User.createSignedIn(browser, await machines.link('ann', `http://127.0.0.1:${spare.port}`))
  const page = await openConsole(spare)
  await confirm(page, 'Pause evacuation', { Reason: 'replacing a switch' })
  await page.getByText(/^Evacuation is paused.*replacing a switch/).waitFor()

  const verdict = healthCard(page).getByRole('article', { name: `Machine ${name}` })
  await repeat(
    () => stall(primary),
    async () => {
      await verdict.getByText(/^Not evacuated:.*paused/).waitFor()
      await verdict.getByText(/^degraded: /).waitFor()
      await verdict.getByRole('list', { name: 'Evidence' }).waitFor()
      await healthCard(page).getByText('unhealthy', { exact: true }).waitFor()
      let posts = 0
      await repeat(
        () => ann.post(`post ${++posts}`).then(() => pause(200)),
        async () => {
          await page.getByText(/^Users wait up to .* in 1 workspace: acme/).waitFor()
          await inspect(page, 'degraded')
        },
      )
      await confirm(page, 'Resume evacuation')
      await verdict.getByText('evacuated', { exact: true }).waitFor()
      await inspect(page, 'evacuated')
    },
  )
  await ann.context.close()
  expect((await workspace(spare, 'acme')).cell).not.toBe(name)

  await verdict.getByRole('link', { name: 'View events' }).click()
  const events = page.getByRole('article')
  await events
    .filter({ hasText: `Verdict: ${name}` })
    .getByText(/^degraded: /)
    .first()
    .waitFor()
  await events
    .filter({ hasText: `Evacuation: ${name}` })
    .getByRole('link', { name: 'acme' })
    .first()
    .waitFor()
  await inspect(page, 'evacuation-events')

  // A pause ends the evacuation, so that the next test has three machines.
  await go(page, 'Overview')
  await confirm(page, 'Pause evacuation')
  await verdict.waitFor({ state: 'hidden' })
  await confirm(page, 'Resume evacuation')
  await page.getByRole('button', { name: 'Pause evacuation' }).waitFor()
})

test('crashes appear on every page without a reload', async () => {
  const { primary: first, standby: survivor, spare: second } = await machines.protected()
  for (let n = 0; n < fillerCount; n++)
    await create(survivor, `filler-${n}`, '--standby', 'none', '--pin', nameOf(survivor))
  // This workspace is on the second page. It cannot fail over after the first crash, which takes its standby.
  await create(survivor, 'zenith', '--pin', nameOf(second), '--standby', nameOf(first))
  await until(
    'zenith has a standby',
    timeoutMs,
    async () => (await workspace(survivor, 'zenith')).standby?.status === 'ready',
  )
  await survivor.run('workspace', 'update', 'zenith', '--pin', '')
  const page = await openConsole(first)
  await row(page, `^${nameOf(first)} healthy active`).waitFor()

  await first.stop('SIGKILL')
  const failedOver = page.getByText(/Failed over to main-/)
  await failedOver.waitFor()
  await healthCard(page)
    .getByText(`parley node remove ${nameOf(first)}`)
    .waitFor()
  await page
    .getByRole('list', { name: /edges$/ })
    .getByText('down', { exact: true })
    .waitFor()
  await page.getByRole('list', { name: /etcd$/ }).getByText('unhealthy', { exact: true }).waitFor()
  await inspect(page, 'crash')

  await go(page, 'Events')
  await page.getByLabel('Kind').selectOption('failover')
  await page.getByLabel('Workspace (slug or ID)').fill('zenith')
  await page.getByText('No events match your filters.').waitFor()
  await page.getByLabel('Workspace (slug or ID)').fill('acme')
  const failover = page.getByRole('article', { name: `Failover: ${nameOf(first)} → ${nameOf(survivor)}` }).first()
  await failover.getByRole('link', { name: 'acme' }).click()
  await page.getByRole('heading', { name: 'acme', level: 1 }).waitFor()
  await failover.waitFor()
  await inspect(page, 'failover')

  await go(page, 'Workspaces')
  await page.getByRole('button', { name: 'Show more', exact: true }).click()
  await row(page, '^zenith active').waitFor()
  await until(
    'the standby of zenith is behind',
    timeoutMs,
    async () => (await workspace(survivor, 'zenith')).standby?.status === 'degraded',
  )
  await second.stop('SIGKILL')
  await row(page, '^zenith unreachable').waitFor()
  await row(page, '^acme unknown').waitFor()
  await page.getByText(`Cell ${nameOf(second)} does not respond`).waitFor()
  await page.getByText(/^The control plane has no leader/).waitFor()
  expect(await page.locator('main').innerText()).not.toContain('not affected')
  await inspect(page, 'no-leader')

  await first.start()
  await row(page, '^zenith unserved').waitFor()
  await page.getByText('1 workspace is unserved: zenith').waitFor()
  await failedOver.waitFor({ state: 'hidden' })

  await survivor.run('workspace', 'failover', 'zenith', '--force', '--yes')
  await row(page, '^zenith locked').waitFor()
  await go(page, 'Overview')
  await healthCard(page).getByText('parley workspace unlock zenith').waitFor()
  await inspect(page, 'locked')
})
