import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Browser } from 'playwright-core'
import { afterAll, it } from 'vitest'
import { Cluster } from './cluster'
import { openBrowser, User } from './user'

/**
 * Compares page load and channel switch times with the client at a baseline commit (BASE, or the parent commit by
 * default). It reports regressions but never fails: chat.test.ts covers correctness, and these steps may not work with
 * the older client.
 */
const base = process.env.BASE || 'HEAD^'
const root = fileURLToPath(new URL('../..', import.meta.url))
const old = mkdtempSync(join(tmpdir(), 'parley-base-'))
const cluster = new Cluster()
let browser: Browser

afterAll(async () => {
  await browser?.close()
  await cluster.stop()
  rmSync(old, { recursive: true, force: true })
})

/** Extracts the baseline client into a directory, if the clone has that commit. */
function unpack(): boolean {
  try {
    const archive = execFileSync('git', ['archive', base, 'web/dist/chat'], {
      cwd: root,
      maxBuffer: 64 * 2 ** 20,
      stdio: ['ignore', 'pipe', 'ignore'],
    })
    execFileSync('tar', ['-x', '-C', old], { input: archive })
    return true
  } catch {
    return false
  }
}

/** Creates a user whose browser loads the client from a directory and sends all other requests to the edge. */
async function createUser(from: string): Promise<User> {
  const ann = await User.create(browser)
  await ann.context.route('**/*', async (route) => {
    const { pathname } = new URL(route.request().url())
    const file = join(from, pathname === '/' ? 'index.html' : pathname)
    await (existsSync(file) && statSync(file).isFile() ? route.fulfill({ path: file }) : route.continue())
  })
  return ann
}

interface Times {
  usable: number
  change: number
}

const changes = 6

async function once(from: string): Promise<Times> {
  const link = await cluster.link('ann')
  const ann = await createUser(from)
  const usable = await ann.cpuTime(() => ann.signIn(link))
  const all = await ann.cpuTime(async () => {
    for (let n = 0; n < changes; n++) await ann.open(n % 2 ? 'general' : 'random')
  })
  await ann.close()
  return { usable, change: all / changes }
}

const rounds = 5

it('reports page time regressions against the baseline', { timeout: 600_000 }, () =>
  compare().catch((err: unknown) => console.log(`page times can't be compared with ${base}: ${String(err)}`)),
)

async function compare(): Promise<void> {
  if (!unpack()) return console.log(`page times: base commit ${base} not found; skipping the comparison`)
  if (spawnSync('git', ['diff', '--quiet', base, '--', 'web/dist/chat'], { cwd: root }).status === 0)
    return console.log(`page times: the client is the same as in ${base}; skipping the comparison`)
  await Promise.all([cluster.start('--regions', 'eu', '--cells', '1'), openBrowser().then((b) => (browser = b))])
  const before = { from: join(old, 'web/dist/chat'), times: [] as Times[] }
  const now = { from: join(root, 'web/dist/chat'), times: [] as Times[] }
  for (let n = 0; n <= rounds; n++)
    for (const { from, times } of n % 2 ? [before, now] : [now, before]) {
      const took = await once(from)
      if (n > 0) times.push(took) // the first round is a warm-up
    }
  const row = (what: keyof Times) =>
    [before, now].map(({ times }) => `${median(times.map((t) => t[what]))} ms`).join(' → ')
  console.log(`page CPU time compared with ${base}: ${row('usable')} until usable, ${row('change')} per channel switch`)
}

function median(ms: number[]): string {
  return ([...ms].sort((a, b) => a - b)[Math.floor(ms.length / 2)] ?? 0).toFixed(1)
}
