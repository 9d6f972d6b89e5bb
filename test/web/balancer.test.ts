import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import type { Browser } from 'playwright-core'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { parley } from './cluster'
import { Balancer, Machines, type Machine } from './machines'
import { openBrowser, User } from './user'

/**
 * Tests browsers behind one HTTPS URL while their machine restarts or dies. It prints how long they wait; the unit tests
 * in dead-machine.test.ts check those times with a simulated clock.
 */
const machines = new Machines()
const balancer = new Balancer()
let browser: Browser
let url = ''

beforeAll(async () => {
  await Promise.all([machines.allocate(), balancer.open()])
  url = `https://127.0.0.1:${balancer.port}`
  const [ca, certs] = [join(machines.dir, 'ca'), join(machines.dir, 'certs')]
  const identity = ['--role', 'edge', '--name', 'public', '--region', 'main', '--host', '127.0.0.1']
  execFileSync(parley, ['pki', 'issue', '--ca', ca, ...identity, '--out', certs])
  await machines.start('--url', url, '--public-cert-dir', certs)
  browser = await openBrowser('--ignore-certificate-errors')
})

afterAll(async () => {
  await browser?.close()
  balancer.close()
  await machines.stop()
})

async function signInAt(m: Machine, name: string): Promise<User> {
  balancer.use(m)
  const user = await User.createSignedIn(browser, await machines.link(name, url))
  await user.page.evaluate(() => navigator.serviceWorker.ready.then(() => undefined))
  return user
}

async function timed(run: () => Promise<unknown>): Promise<number> {
  const began = Date.now()
  await run()
  return Date.now() - began
}

test('a browser keeps posting while its machine stops', async () => {
  const { primary, standby, spare } = await machines.protected()
  const [ann, bob] = [await signInAt(spare, 'ann'), await signInAt(primary, 'bob')]
  balancer.use(spare, standby)
  let stopped = false
  const stopping = spare.stop('SIGTERM').then(() => (stopped = true))
  const waits: number[] = []
  for (let after = 0; after < 3; after += Number(stopped)) {
    const text = `restart ${waits.length}`
    waits.push(await timed(() => ann.post(text).then(() => bob.sees(text))))
  }
  await stopping
  console.log(`planned stop: the slowest of ${waits.length} posts took ${Math.max(...waits)} ms`)
  expect([...ann.errors, ...bob.errors]).toEqual([])
  await Promise.all([ann.close(), bob.close(), spare.start()])
})

test('browsers leave a machine that is silent', async () => {
  const { primary, standby, spare } = await machines.protected()
  const [writer, reader, bob] = [
    await signInAt(spare, 'ann'),
    await signInAt(spare, 'bob'),
    await signInAt(primary, 'bob'),
  ]
  await bob.post('before')
  await Promise.all([writer.sees('before'), reader.sees('before')])

  // The first new connection reaches the dead machine too.
  balancer.use(spare, standby, primary, standby, primary, standby, primary)
  spare.process?.kill('SIGSTOP')
  const [posted, received] = await Promise.all([
    timed(() => writer.post('after').then(() => bob.sees('after'))),
    timed(() => reader.sees('after')),
  ])
  const requested = await timed(async () => {
    await writer.composer.press('ArrowUp')
    await writer.page.keyboard.type(' edited')
    await writer.page.keyboard.press('Enter')
    await bob.sees('after edited')
  })
  console.log(`silent machine: a post took ${posted} ms, a reader ${received} ms, and then an edit ${requested} ms`)
  expect(await bob.texts(/^after/)).toHaveLength(1)
  expect([...writer.errors, ...reader.errors]).toEqual([])
})
