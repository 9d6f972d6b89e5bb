import { execFileSync, spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { freePorts, parley, until } from './cluster'

/** OpenLDAP on loopback, with its own certificate authority. */
export class LdapServer {
  readonly baseDn = 'dc=example,dc=test'
  readonly bindDn = `cn=admin,${this.baseDn}`
  readonly bindPassword = 'bind-secret'
  url = ''
  ca = ''
  readonly #dir = mkdtempSync(join(tmpdir(), 'parley-web-'))
  #process?: ChildProcess

  async start(): Promise<void> {
    const dir = this.#dir
    const engines = join(import.meta.dirname, '../../tools/engines/engines')
    const program = execFileSync(engines, ['path', 'slapd'], { encoding: 'utf8' }).trim()
    const identity = ['--role', 'edge', '--name', 'ldap', '--region', 'main', '--host', '127.0.0.1']
    execFileSync(parley, ['pki', 'issue', '--ca', `${dir}/ca`, ...identity, '--out', `${dir}/tls`])
    this.ca = readFileSync(`${dir}/tls/ca.pem`, 'utf8')
    this.url = `ldaps://127.0.0.1:${await freePorts(1)}`
    const config = [
      ...['core', 'cosine', 'inetorgperson'].map((name) => `include /etc/ldap/schema/${name}.schema`),
      'moduleload /usr/lib/ldap/back_mdb',
      `TLSCertificateFile ${dir}/tls/cert.pem`,
      `TLSCertificateKeyFile ${dir}/tls/key.pem`,
      'database mdb',
      `suffix ${this.baseDn}`,
      `rootdn ${this.bindDn}`,
      `rootpw ${this.bindPassword}`,
      `directory ${dir}`,
    ]
    writeFileSync(`${dir}/slapd.conf`, config.join('\n') + '\n')
    // -d keeps it in the foreground.
    this.#process = spawn(program, ['-f', `${dir}/slapd.conf`, '-h', this.url, '-d', '0'], { stdio: 'inherit' })
    await until('slapd is up', 60_000, () => {
      this.#modify(this.baseDn, { objectClass: 'domain', dc: 'example' })
      return true
    })
  }

  addUser(uid: string, cn: string, mail: string, userPassword: string): void {
    this.#modify(`uid=${uid},${this.baseDn}`, { objectClass: 'inetOrgPerson', uid, cn, sn: cn, mail, userPassword })
  }

  /** Makes a user match the filter (employeeType=disabled). */
  disable(uid: string): void {
    this.#modify(`uid=${uid},${this.baseDn}`, { changetype: 'modify', add: 'employeeType', employeeType: 'disabled' })
  }

  remove(uid: string): void {
    this.#modify(`uid=${uid},${this.baseDn}`, { changetype: 'delete' })
  }

  #modify(dn: string, record: Record<string, string>): void {
    const lines = Object.entries({ dn, ...record }).map(([name, value]) => `${name}: ${value}\n`)
    const server = ['-H', this.url, '-o', `tls_cacert=${this.#dir}/tls/ca.pem`]
    const args = ['-a', '-x', ...server, '-D', this.bindDn, '-w', this.bindPassword]
    execFileSync('ldapmodify', args, { input: lines.join(''), stdio: 'pipe', timeout: 30_000 })
  }

  async stop(): Promise<void> {
    if (this.#process?.kill('SIGKILL')) await once(this.#process, 'exit')
    rmSync(this.#dir, { recursive: true, force: true })
  }
}
