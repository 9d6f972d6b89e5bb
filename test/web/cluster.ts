import { execFile, spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { connect, createServer, type AddressInfo, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'

export const parley = process.env.PARLEY ?? fileURLToPath(new URL('../../bin/parley', import.meta.url))
const startTimeoutMs = 90_000
const maxMoveAttempts = 5

export interface DevInfo {
  edges: { region: string; url: string }[]
  workspaces: {
    id: string
    slug: string
    cell: string
    channels: { id: string; name: string }[]
    users: { id: string; name: string; token: string }[]
  }[]
}

/** An isolated `parley dev` cluster in a temporary directory that is removed on stop. */
export class Cluster {
  readonly dir = mkdtempSync(join(tmpdir(), 'parley-web-'))
  readonly #started: ChildProcess[] = []
  info: DevInfo = { edges: [], workspaces: [] }

  async start(...flags: string[]): Promise<this> {
    const base = String(await freePorts(60))
    const dev = this.#run('dev', ['dev', '--data', this.dir, '--port-base', base, ...flags])
    const file = join(this.dir, 'dev.json')
    const up = () => existsSync(file) && readFileSync(join(this.dir, 'dev.log'), 'utf8').includes('Parley is up')
    await until('the cluster is up', startTimeoutMs, () => {
      if (dev.exitCode !== null) throw new Error(`parley dev exited:\n${this.log('dev')}`)
      return up()
    })
    this.info = JSON.parse(readFileSync(file, 'utf8')) as DevInfo
    return this
  }

  #run(name: string, args: string[]): ChildProcess {
    const log = openSync(join(this.dir, `${name}.log`), 'a')
    const child = spawn(parley, args, { stdio: ['ignore', log, log] })
    this.#started.push(child)
    return child
  }

  log(name: string): string {
    return readFileSync(join(this.dir, `${name}.log`), 'utf8').slice(-4_000)
  }

  edge(region: string): string {
    const found = this.info.edges.find((e) => e.region === region)
    if (!found) throw new Error(`no edge found in region ${region}`)
    return found.url
  }

  /** Runs a CLI command against the cluster and returns its stdout. */
  async run(...args: string[]): Promise<string> {
    const { stdout } = await promisify(execFile)(parley, [...args, '--dev-file', join(this.dir, 'dev.json')])
    return stdout
  }

  /** Moves the workspace. It retries a move that aborts, which the pause limit can cause on a busy machine. */
  async move(cell: string): Promise<string> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.run('workspace', 'move', 'acme', '--to', cell)
      } catch (err) {
        if (attempt === maxMoveAttempts || !/move aborted.*(within|deadline)/.test(String(err))) throw err
      }
    }
  }

  /** Creates a user's sign-in link for a region's edge, or for the origin `at`. */
  async link(name: string, region = 'eu', at = ''): Promise<string> {
    let made = ''
    // Retry, because the control plane can briefly lose its leader on a busy machine.
    await until(`a sign-in link is created for ${name}`, 20_000, async () => {
      made = await this.run('user', 'link', name, '--workspace', 'acme', '--region', region, '-o', 'json')
      return true
    })
    const { url } = JSON.parse(made) as { url: string }
    return at ? at + url.slice(url.indexOf('/#in=')) : url
  }

  user(name: string): { id: string; token: string } {
    const found = this.info.workspaces[0]?.users.find((u) => u.name === name)
    if (!found) throw new Error(`no user is named ${name}`)
    return found
  }

  /** Sends a request to a path under /api/v1 as a user. It is a POST if it has a body. */
  request<T>(name: string, path: string, body?: unknown, method?: string): Promise<T> {
    return this.#request(this.user(name).token, path, body, method)
  }

  /** Sends a request to a path under /api/v1/admin with a new service token. */
  async admin<T>(path: string, body: unknown, method?: string): Promise<T> {
    const issued = await this.run('workspace', 'token', 'acme', '--role', 'admin', '-o', 'json')
    return this.#request((JSON.parse(issued) as { token: string }).token, `admin/${path}`, body, method)
  }

  async #request<T>(token: string, path: string, body?: unknown, method = body ? 'POST' : 'GET'): Promise<T> {
    const res = await fetch(`${this.edge('eu')}/api/v1/${path}`, {
      method,
      headers: { Authorization: `Bearer ${token}`, 'Content-Type': 'application/json' },
      body: JSON.stringify(body),
    })
    if (!res.ok) throw new Error(`${path}: ${await res.text()}`)
    return (res.status === 204 ? undefined : await res.json()) as T
  }

  /** Posts messages as a user through the HTTP API. */
  async post(name: string, channel: string, texts: readonly string[], root?: string): Promise<string[]> {
    const id = this.info.workspaces[0]?.channels.find((c) => c.name === channel)?.id
    const ids: string[] = []
    for (const text of texts) {
      const body = { text, thread_root: root }
      ids.push((await this.request<{ message_id: string }>(name, `channels/${id}/messages`, body)).message_id)
    }
    return ids
  }

  /** Starts an additional edge in its own process, so that a test can kill it. */
  async extraEdge(): Promise<{ url: string; kill: () => void }> {
    const ports = JSON.parse(readFileSync(join(this.dir, 'ports.json'), 'utf8')) as Record<string, number>
    const name = 'eu-edge-9'
    const dir = join(this.dir, name)
    mkdirSync(dir)
    const certs = join(dir, 'certs')
    await this.run(
      'pki',
      'issue',
      '--ca',
      join(this.dir, 'ca'),
      '--role',
      'edge',
      '--name',
      name,
      '--region',
      'eu',
      '--out',
      certs,
    )
    const port = await freePorts(2)
    const url = `http://127.0.0.1:${port}`
    const config = {
      id: name,
      region: 'eu',
      dir,
      cert_dir: certs,
      etcd: [`127.0.0.1:${ports['eu/etcd']}`],
      admin: `127.0.0.1:${port + 1}`,
      listen: `127.0.0.1:${port}`,
      url,
      plain_http: true,
    }
    writeFileSync(join(dir, 'edge.yaml'), JSON.stringify(config)) // JSON is valid YAML
    const child = this.#run(name, ['edge', '--config', join(dir, 'edge.yaml')])
    await until('the edge is ready and listed by the other edges', startTimeoutMs, async () => {
      if (child.exitCode !== null) throw new Error(`the edge exited:\n${this.log(name)}`)
      const known = await fetch(`${this.edge('us')}/api/v1/edges`).then((r) => r.text())
      return known.includes(url) && (await fetch(`${url}/readyz`)).ok
    })
    return { url, kill: () => child.kill('SIGKILL') }
  }

  /** Kills the cluster and deletes its data. A graceful shutdown would wait for the edges to drain. */
  async stop(): Promise<void> {
    for (const child of this.#started) if (child.kill('SIGKILL')) await once(child, 'exit')
    rmSync(this.dir, { recursive: true, force: true })
  }
}

export async function until(what: string, ms: number, condition: () => boolean | Promise<boolean>): Promise<void> {
  const end = Date.now() + ms
  let last: unknown
  while (Date.now() < end) {
    try {
      if (await condition()) return
    } catch (err) {
      if (err instanceof Error && err.message.includes(' exited:')) throw err
      last = err
    }
    await pause(50)
  }
  throw new Error(`timed out after ${ms / 1000} s waiting until ${what}`, { cause: last })
}

/** Returns the first of `count` consecutive free ports. Concurrent test files draw from separate ranges. */
export async function freePorts(count: number): Promise<number> {
  const range = 20_000 + 1_000 * (Number(process.env.VITEST_POOL_ID ?? 0) % 12)
  for (let tries = 0; tries < 100; tries++) {
    const first = range + Math.floor(Math.random() * (1_000 - count))
    const all = await Promise.all(Array.from({ length: count }, (_, i) => isFree(first + i)))
    if (all.every(Boolean)) return first
  }
  throw new Error('failed to find a range of free ports')
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer()
    server.once('error', () => resolve(false))
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)))
  })
}

/** A TCP proxy to an edge that simulates faults in a user's network. A page loaded through it cannot fail over. */
export class FaultProxy {
  readonly #sockets = new Set<Socket>()
  #cut = false
  #cutAt = Infinity
  /** The number of bytes that the browser has sent. */
  sent = 0
  readonly #server = createServer((near) => {
    if (this.#cut) return void near.destroy()
    const far = connect(Number(new URL(this.edge).port), '127.0.0.1')
    for (const [a, b] of [
      [near, far],
      [far, near],
    ] as const) {
      this.#sockets.add(a)
      a.on('error', () => undefined) // the close handler cleans up
      a.on('close', () => {
        this.#sockets.delete(a)
        b.destroy()
      })
      a.pipe(b)
    }
    near.on('data', (data) => (this.sent += data.length) > this.#cutAt && this.cut())
  })
  url = ''

  constructor(readonly edge: string) {}

  async open(): Promise<this> {
    await new Promise<void>((resolve) => this.#server.listen(0, '127.0.0.1', resolve))
    this.url = `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`
    return this
  }

  cut(): void {
    this.#cut = true
    for (const s of this.#sockets) s.destroy()
  }

  /** Cuts the line once the browser has sent this many more bytes. */
  cutAfter(bytes: number): void {
    this.#cutAt = this.sent + bytes
  }

  /** Stalls existing connections without closing them, as after system sleep. New connections still work. */
  stall(): void {
    for (const s of this.#sockets) s.unpipe().pause()
  }

  restore(): void {
    this.#cut = false
    this.#cutAt = Infinity
  }

  close(): void {
    this.cut()
    this.#server.close()
  }
}
