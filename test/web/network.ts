import { execFileSync, spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** A network namespace with its own /etc/hosts, in which a test can drop or delay packets. It needs iproute2 and nftables. */
export class Network {
  #holder?: ChildProcess
  /** The command that runs a program in the network. */
  enter: string[] = []

  /** Creates the network. `hosts` maps each name to its addresses. */
  async open(dir: string, hosts: Record<string, string[]>): Promise<void> {
    const file = join(dir, 'hosts')
    const all = Object.entries({ localhost: ['127.0.0.1'], ...hosts })
    writeFileSync(file, all.flatMap(([name, addresses]) => addresses.map((a) => `${a} ${name}\n`)).join(''))
    const user = process.getuid?.() === 0 ? [] : ['--user']
    const flags = ['--net', '--mount', ...user.map(() => '--map-root-user')]
    const holder = spawn('unshare', [...flags, 'sh', '-c', 'echo && exec cat']) // it ends with this process
    this.#holder = holder
    await Promise.race([
      once(holder.stdout, 'data'),
      once(holder, 'exit').then(() => Promise.reject(new Error('cannot create a network namespace with unshare'))),
    ])
    this.enter = ['nsenter', `--target=${holder.pid}`, '--net', '--mount', '--preserve-credentials', ...user]
    this.#run('mount', '--bind', file, '/etc/hosts')
    // A browser without an interface other than the loopback one reports that it is offline.
    this.#run('ip', 'link', 'add', 'name', 'near', 'type', 'veth', 'peer', 'name', 'far')
    for (const link of ['lo', 'near', 'far']) this.#run('ip', 'link', 'set', link, 'up')
    for (const address of new Set(Object.values(hosts).flat()))
      this.#run('ip', 'address', 'add', address, 'dev', 'near')
    // The browser's packets come from this address, and not from that of the machine which they go to.
    this.#run('ip', 'address', 'add', '10.9.0.100', 'dev', 'near')
    for (const address of new Set(Object.values(hosts).flat()))
      this.#run('ip', 'route', 'replace', 'local', address, 'dev', 'near', 'table', 'local', 'src', '10.9.0.100')
  }

  #run(...command: string[]): void {
    const [program = '', ...args] = [...this.enter, ...command]
    execFileSync(program, args)
  }

  /** Drops every packet to and from an address, until the returned function is called. */
  disconnect(address: string): () => void {
    const rules = `ip daddr ${address} drop; ip saddr ${address} drop;`
    this.#run('nft', `table ip cut { chain in { type filter hook input priority 0; ${rules} }; }`)
    return () => this.#run('nft', 'delete table ip cut')
  }

  close(): void {
    this.#holder?.kill()
  }
}
