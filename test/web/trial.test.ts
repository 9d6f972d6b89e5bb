import type { Browser } from 'playwright-core'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { Machines, type Machine } from './machines'
import { openBrowser, User } from './user'

/** Tests a trial with three nodes on one machine, each with a port of its own. */
const machines = new Machines()
const origin = (m: Machine) => `http://127.0.0.1:${m.port}`
let browser: Browser

beforeAll(async () => {
  await machines.allocate()
  await Promise.all([machines.start('--url', origin(machines.at(0))), openBrowser().then((b) => (browser = b))])
})

afterAll(async () => {
  await browser?.close()
  await machines.stop()
})

async function openConsole(m: Machine) {
  const { page } = await User.create(browser)
  const violations: string[] = []
  page.on('console', (line) => /Content Security Policy|CORS/.test(line.text()) && violations.push(line.text()))
  page.setDefaultTimeout(90_000)
  await page.goto(await m.run('console'))
  await page.getByRole('button', { name: /^Sign in/ }).click()
  const card = page.getByRole('region', { name: 'Fault tolerance' })
  await card.getByText('Any one machine can be lost. Users may then wait for several seconds.').waitFor()
  return { page, card, violations }
}

test('the control API allows pages from loopback ports and from no other site', async () => {
  const api = new URL('/parley.control.v1.ControlService/ListNodes', await machines.at(1).run('console'))
  const allowed = { 'http://localhost:9000': true, 'https://localhost.example.org': false, null: false }
  for (const [page, expected] of Object.entries(allowed)) {
    const { headers } = await fetch(api, { method: 'OPTIONS', headers: { Origin: page } })
    expect([headers.has('Access-Control-Allow-Origin'), headers.has('Access-Control-Allow-Credentials')]).toEqual([
      expected,
      false,
    ])
  }
})

test('the chat and the console work at every node, and fail over to the others', async () => {
  const { primary, standby, spare } = await machines.protected()
  const ann = await User.createSignedIn(browser, await machines.link('ann', origin(spare)))
  const bob = await User.createSignedIn(browser, await machines.link('bob', origin(primary)))
  for (const m of [standby, primary]) {
    await bob.page.goto(origin(m))
    await bob.post(`from port ${m.port}`)
    await ann.sees(`from port ${m.port}`)
  }

  const other = await openConsole(standby)
  await other.page.getByRole('link', { name: 'Workspaces' }).first().click()
  await other.page.getByRole('row', { name: /acme.*ready.*by default/ }).waitFor()
  await other.page.close()
  const { page, card, violations } = await openConsole(spare)
  expect((await page.getByRole('heading', { level: 2 }).allInnerTexts()).slice(0, 2)).toEqual([
    'Health',
    'Fault tolerance',
  ])
  expect(await card.getByRole('row', { name: /^main-\d healthy yes main (leader|voter)/ }).count()).toBe(3)

  await spare.stop('SIGKILL')
  await ann.post('after the crash')
  await bob.sees('after the crash')
  await page.getByText(/Failed over to /).waitFor()
  await card.getByText(/^Not running: main-\d\. No machine can be lost/).waitFor()
  await card.getByText(/the cluster would lose its quorum, so workspace acme would not fail over/).waitFor()
  expect(violations).toEqual([])

  await standby.stop('SIGKILL')
  await card.getByText(/The cluster has no quorum/).waitFor()
  expect([...ann.errors, ...bob.errors]).toEqual([])
})
