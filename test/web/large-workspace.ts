import { execFile, spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { freePorts, until } from './cluster'

const repository = fileURLToPath(new URL('../../', import.meta.url))
const slug = 'large'

interface Account {
  name: string
  token: string
}

/** The parts of bench/skewed's `Workspace` that the measurements use. */
export interface LargeWorkspace {
  busiest: Account
  /** A user in 20 channels. */
  typical: Account
  colleagues: Account[]
  /** The first one has all users. */
  channels: string[]
  /** The URL of the server that generated it. */
  url: string
}

/** A `parley serve` process on a temporary data directory. */
export class Server {
  readonly data = mkdtempSync(join(tmpdir(), 'parley-web-'))
  url = ''
  #process?: ChildProcess

  constructor(readonly binary: string) {}

  /** Starts the server, on a copy of a data directory if one is given. */
  async start(from?: { data: string; url: string }): Promise<this> {
    if (from) cpSync(from.data, this.data, { recursive: true })
    const port = await freePorts(2)
    this.url = `http://127.0.0.1:${port}`
    const addresses = [
      '--url',
      this.url,
      '--admin',
      `127.0.0.1:${port + 1}`,
      ...(from ? ['--previous-url', from.url] : []),
    ]
    const child = spawn(this.binary, ['serve', '--data', this.data, ...addresses])
    this.#process = child
    let output = ''
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += String(chunk)))
    await until('parley serve is up', 300_000, () => {
      if (child.exitCode !== null) throw new Error(`parley serve exited:\n${output}`)
      return output.includes('Parley is up')
    })
    return this
  }

  /** Creates a user's sign-in link. */
  async link({ name }: Account): Promise<string> {
    const args = ['user', 'link', name, '--workspace', slug, '--data', this.data, '-o', 'json']
    return (JSON.parse((await promisify(execFile)(this.binary, args)).stdout) as { url: string }).url
  }

  /** Posts a message and returns its ID. */
  async post({ token }: Account, channelId: string, message: object): Promise<string> {
    const response = await fetch(`${this.url}/api/v1/channels/${channelId}/messages`, {
      method: 'POST',
      headers: { Authorization: `Bearer ${token}` },
      body: JSON.stringify(message),
    })
    if (!response.ok) throw new Error(`cannot post a message: ${await response.text()}`)
    return ((await response.json()) as { message_id: string }).message_id
  }

  /** Stops the server, and deletes its data directory after copying it to `saveTo`. */
  async stop(saveTo?: string): Promise<void> {
    if (this.#process?.kill(saveTo ? 'SIGTERM' : 'SIGKILL')) await once(this.#process, 'exit')
    if (saveTo) cpSync(this.data, saveTo, { recursive: true })
    rmSync(this.data, { recursive: true, force: true })
  }
}

/** Returns the large workspace whose data directory is `dir`/data. If that is missing, `binary` generates it first. */
export async function largeWorkspace(dir: string, binary: string): Promise<LargeWorkspace> {
  const description = join(dir, `${slug}.json`)
  if (!existsSync(description)) {
    const server = await new Server(binary).start()
    const args = ['run', './bench/skewed/generate', '-parley', binary, '-data', server.data, '-url', server.url, slug]
    const generating = promisify(execFile)('go', args, { cwd: repository, maxBuffer: Infinity })
    const { stdout } = await generating.catch((err) => server.stop().then(() => Promise.reject(err)))
    await server.stop(join(dir, 'data'))
    writeFileSync(description, JSON.stringify({ ...JSON.parse(stdout), url: server.url }))
  }
  return JSON.parse(readFileSync(description, 'utf8')) as LargeWorkspace
}
