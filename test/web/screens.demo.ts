import { readFileSync, rmSync } from 'node:fs'
import { mkdtemp } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { extname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'vite'

const web = fileURLToPath(new URL('../../web/', import.meta.url))

/** Returns the Content Security Policy that edges and control nodes send, so that violations also fail in tests. */
const policy = (allowedOrigin: string) =>
  "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data: blob:; font-src 'self'; " +
  "media-src 'self' blob:; manifest-src 'self'; worker-src 'self'; " +
  `connect-src 'self' ${allowedOrigin}; base-uri 'none'; form-action 'none'`

const kinds: Record<string, string> = {
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript',
  '.css': 'text/css',
  '.svg': 'image/svg+xml',
  '.png': 'image/png',
}

export interface Demo {
  readonly origin: string
  close(): void
}

/** Each client's entry page. The chat uses the demo page with fake data. */
const pages = {
  chat: 'demo/index.html',
  console: 'index.html',
}

/** Builds a client and serves it on a free local port. The page may also connect to `allowedOrigin`. */
export async function serveDemo(client: keyof typeof pages = 'chat', allowedOrigin = ''): Promise<Demo> {
  const folder = await mkdtemp(join(tmpdir(), 'parley-screens-'))
  await build({
    configFile: join(web, `vite.${client}.config.ts`),
    logLevel: 'error',
    build: {
      outDir: folder,
      rolldownOptions: { input: join(web, 'src', client, pages[client]) },
    },
  })
  const server = createServer((request, response) => {
    const path = new URL(request.url ?? '/', 'http://localhost').pathname
    const file = extname(path) ? path : `/${pages[client]}`
    try {
      const content = readFileSync(join(folder, file))
      const kind = kinds[extname(file)] ?? 'application/octet-stream'
      response
        .writeHead(200, {
          'Content-Type': kind,
          'Content-Security-Policy': policy(allowedOrigin),
        })
        .end(content)
    } catch {
      response.writeHead(404).end()
    }
  })
  await new Promise<void>((ready) => server.listen(0, '127.0.0.1', ready))
  return {
    origin: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    close() {
      server.close()
      rmSync(folder, { recursive: true })
    },
  }
}
