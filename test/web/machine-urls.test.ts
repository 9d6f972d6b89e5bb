import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import type { Browser } from 'playwright-core'
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { parley, until } from './cluster'
import { Machine, Machines } from './machines'
import { Network } from './network'
import { openBrowser, User } from './user'

/**
 * Tests browsers on three machines that have one DNS name for all, a name each, and no load balancer. It prints how long
 * the users wait, and MAX_WAIT_MS=6000 makes that a limit on an idle machine. The unit tests in machine-urls.test.ts check
 * the times with a simulated clock.
 */
const maxWaitMs = Number(process.env.MAX_WAIT_MS ?? 30_000)
const url = 'https://chat.test'
const addresses = ['10.9.0.1', '10.9.0.2', '10.9.0.3']
const nameOf = (index: number) => `chat-${index + 1}.test`
const machines = new Machines()
const network = new Network()
const firstFlags = ['--url', url, '--public-cert-dir', join(machines.dir, 'certs')]
let browser: Browser

beforeAll(async () => {
  const own = Object.fromEntries(addresses.map((address, n) => [nameOf(n), [address]]))
  await network.open(machines.dir, { 'chat.test': addresses, ...own })
  const hosts = ['chat.test', ...Object.keys(own)].flatMap((host) => ['--host', host])
  const identity = ['--role', 'edge', '--name', 'public', '--region', 'main', ...hosts]
  execFileSync(parley, [
    'pki',
    'issue',
    '--ca',
    join(machines.dir, 'ca'),
    ...identity,
    '--out',
    join(machines.dir, 'certs'),
  ])
  machines.all = addresses.map((address, n) => {
    const flags = ['--machine-url', `https://${nameOf(n)}`, '--cluster-port', String(8410 + 10 * n)]
    return new Machine(join(machines.dir, String(n)), 443, address, network.enter, flags)
  })
  await machines.start(...firstFlags)
  vi.stubEnv('ENTER', network.enter.join(' '))
  browser = await openBrowser('--ignore-certificate-errors', '--no-proxy-server')
})

afterAll(async () => {
  await browser?.close()
  await machines.stop()
  network.close()
})

/** Signs a user in, and returns the index of the machine that has the socket. */
async function signIn(name: string): Promise<[User, number]> {
  const user = await User.create(browser)
  let edge = ''
  user.page.on('websocket', (socket) =>
    socket.on('framereceived', ({ payload }) => (edge = /"edge_id":"([^"]+)"/.exec(String(payload))?.[1] ?? edge)),
  )
  const learned = Promise.all([/\/edges$/, /\/keys$/].map((path) => user.page.waitForResponse(path)))
  await user.signIn(await machines.link(name, url))
  await learned
  await until('the socket is open', 10_000, () => edge !== '')
  return [user, Number(edge.at(-1)) - 1]
}

/** Each fault returns the function that ends it. */
const faults: Record<string, (m: Machine) => () => void> = {
  crash: (m) => {
    m.process?.kill('SIGKILL')
    return () => undefined
  },
  'power cut': (m) => {
    const reconnect = network.disconnect(m.host)
    m.process?.kill('SIGKILL')
    return reconnect
  },
  hang: (m) => {
    m.process?.kill('SIGSTOP')
    return () => undefined
  },
}

test.each(Object.keys(faults))('users continue after a %s of their machine, which is the primary', async (fault) => {
  const [[writer, index], [reader, readersIndex]] = [await signIn('ann'), await signIn('bob')]
  expect(readersIndex).toBe(index)
  const victim = machines.at(index)
  if ((await machines.protected()).primary !== victim)
    await victim.run('workspace', 'move', 'acme', '--to', `main-${index + 1}`)
  expect((await machines.protected()).primary).toBe(victim)
  await writer.post(`before the ${fault}`)
  await reader.sees(`before the ${fault}`)

  const began = Date.now()
  const end = faults[fault]?.(victim)
  await writer.post(`during the ${fault}`)
  await reader.sees(`during the ${fault}`)
  const shownMs = Date.now() - began
  // An edit is an HTTP request.
  await writer.composer.press('ArrowUp')
  await writer.page.keyboard.type(' edited')
  await writer.page.keyboard.press('Enter')
  await reader.sees(`during the ${fault} edited`)
  console.log(`${fault}: the reader saw the post after ${shownMs} ms, and its edit after ${Date.now() - began} ms`)
  expect(shownMs).toBeLessThan(maxWaitMs)

  for (const user of [writer, reader]) {
    expect(await user.texts(new RegExp(`^during the ${fault}`))).toHaveLength(1)
    expect(new URL(user.page.url()).origin).toBe(url)
    expect(user.errors).toEqual([])
    await user.close()
  }
  await victim.stop('SIGKILL')
  end?.()
  await victim.start()
  await machines.protected()
})
