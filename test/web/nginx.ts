import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { until } from './cluster'

const inRepository = (path: string) => fileURLToPath(new URL(`../../${path}`, import.meta.url))

/**
 * Runs nginx with the shipped location block, but without TLS and with nginx's default body limit. It writes only to
 * `dir`, and the returned function stops it.
 */
export async function startNginx(dir: string, port: number, upstream: string): Promise<() => Promise<void>> {
  const example = readFileSync(inRepository('deploy/examples/nginx.conf'), 'utf8')
  const block = (pattern: RegExp) => pattern.exec(example)?.[0] ?? `missing ${pattern.source};`
  const location = block(/location \/ \{[^}]*\}/)
    .replace('127.0.0.1:8080', upstream)
    .replace('client_max_body_size 0;', '')
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`)
  const config = join(dir, 'nginx.conf')
  writeFileSync(
    config,
    `daemon off; master_process off; pid pid; error_log stderr; events {}
    http { access_log off; ${paths.join(' ')} ${block(/map [^}]*\}/)} server { listen 127.0.0.1:${port}; ${location} } }`,
  )
  const program = execFileSync(inRepository('tools/engines/engines'), ['path', 'nginx'], { encoding: 'utf8' }).trim()
  const nginx = spawn(program, ['-p', dir, '-e', 'stderr', '-c', config])
  let output = ''
  nginx.stderr.on('data', (chunk) => (output += String(chunk)))
  await until('nginx listens', 30_000, () => {
    if (nginx.exitCode !== null) throw new Error(`nginx exited:\n${output}`)
    const socket = connect(port, '127.0.0.1')
    return once(socket, 'connect')
      .then(() => true)
      .catch(() => false)
      .finally(() => socket.destroy())
  })
  return async () => {
    if (nginx.kill()) await once(nginx, 'exit')
  }
}
