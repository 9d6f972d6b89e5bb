import { execFile, spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { connect, createServer, type AddressInfo, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { freePorts, parley, until } from './cluster'

const timeoutMs = 90_000
/** Each machine has ten cluster ports and one for users. */
const portsPerMachine = 11

/** A `parley serve` process on ports of its own. */
export class Machine {
  process?: ChildProcess
  output = ''

  constructor(
    readonly data: string,
    readonly port: number,
    readonly host = '127.0.0.1',
    /** The command that runs a program in the machine's network, and the flags that only this machine has. */
    readonly enter: string[] = [],
    public flags: string[] = [],
  ) {}

  #command(...args: string[]): [string, string[]] {
    const [program = parley, ...rest] = [...this.enter, parley, ...args]
    return [program, rest]
  }

  async start(...flags: string[]): Promise<void> {
    const addresses = ['--listen', `${this.host}:${this.port}`, '--cluster-port', String(this.port + 1)]
    const child = spawn(
      ...this.#command('serve', '--data', this.data, '--advertise', this.host, ...addresses, ...this.flags, ...flags),
    )
    this.process = child
    this.output = ''
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (this.output += String(chunk)))
    await until('parley serve is up', timeoutMs, () => {
      if (child.exitCode !== null) throw new Error(`parley serve exited:\n${this.output}`)
      return this.output.includes('Parley is up')
    })
  }

  /** Runs an operator command on this machine until it succeeds, and returns its output. */
  async run(...args: string[]): Promise<string> {
    let out = ''
    await until(`parley ${args.join(' ')} succeeds`, timeoutMs, async () => {
      out = (await promisify(execFile)(...this.#command(...args, '--data', this.data))).stdout.trim()
      return true
    })
    return out
  }

  async stop(signal: NodeJS.Signals): Promise<void> {
    if (this.process?.signalCode === null && this.process.kill(signal)) await once(this.process, 'exit')
  }
}

/** Three joined machines with the workspace acme, in which Ann and Bob are members of #general. */
export class Machines {
  readonly dir = mkdtempSync(join(tmpdir(), 'parley-web-'))
  all: Machine[] = []

  async allocate(): Promise<this> {
    const base = await freePorts(3 * portsPerMachine)
    this.all = [0, 1, 2].map((n) => new Machine(join(this.dir, String(n)), base + n * portsPerMachine))
    return this
  }

  at(index: number): Machine {
    const m = this.all[index]
    if (!m) throw new Error(`there is no machine ${index}`)
    return m
  }

  async start(...flags: string[]): Promise<void> {
    const first = this.at(0)
    await first.start(...flags)
    await first.run('workspace', 'create', '--slug', 'acme', '--region', 'main')
    await first.run('channel', 'create', 'general', '--workspace', 'acme')
    for (const name of ['ann', 'bob'])
      await first.run('user', 'create', name, '--workspace', 'acme', '--channel', 'general')
    for (const m of this.all.slice(1)) await m.start('--join', await first.run('node', 'token'))
  }

  /** Waits until any machine can be lost, and returns them by what they hold. */
  async protected(): Promise<{
    primary: Machine
    standby: Machine
    spare: Machine
  }> {
    let listed = ''
    await until('any machine can be lost', timeoutMs, async () => {
      listed = await this.at(0).run('node', 'list', '-o', 'json')
      return listed.includes('"Any one machine can be lost')
    })
    const { nodes } = JSON.parse(listed) as {
      nodes: { workspaces?: number; standbys?: number }[]
    }
    return {
      primary: this.at(nodes.findIndex((n) => n.workspaces)),
      standby: this.at(nodes.findIndex((n) => n.standbys)),
      spare: this.at(nodes.findIndex((n) => !n.workspaces && !n.standbys)),
    }
  }

  /** Returns a user's sign-in link at an origin. */
  async link(name: string, origin: string): Promise<string> {
    const url = await this.at(0).run('user', 'link', name, '--workspace', 'acme')
    return origin + url.slice(url.indexOf('/#in='))
  }

  async stop(): Promise<void> {
    for (const m of this.all) await m.stop('SIGKILL')
    rmSync(this.dir, { recursive: true, force: true })
  }
}

/** A TCP load balancer without health checks. It uses its machines in turn. */
export class Balancer {
  machines: Machine[] = []
  port = 0
  #turn = 0
  readonly #sockets = new Set<Socket>()
  readonly #server = createServer((near) => {
    const far = connect(this.machines[this.#turn++ % this.machines.length]?.port ?? 0, '127.0.0.1')
    for (const [a, b] of [
      [near, far],
      [far, near],
    ] as const) {
      this.#sockets.add(a)
      a.on('error', () => undefined) // the close handler cleans up
      a.on('close', () => b.destroy())
      a.pipe(b)
    }
  })

  async open(): Promise<this> {
    await new Promise<void>((resolve) => this.#server.listen(0, '127.0.0.1', resolve))
    this.port = (this.#server.address() as AddressInfo).port
    return this
  }

  /** Sends new connections to these machines, starting with the first. */
  use(...machines: Machine[]): void {
    this.machines = machines
    this.#turn = 0
  }

  close(): void {
    for (const s of this.#sockets) s.destroy()
    this.#server.close()
  }
}
