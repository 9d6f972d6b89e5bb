// Prints each client's compressed initial load size and fails if it exceeds the limit. Given a directory (`node
// build/sizes.js OTHER/dist`), it also prints the difference from that build.
import { existsSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { brotliCompressSync, gzipSync } from 'node:zlib'

const dist = join(dirname(fileURLToPath(import.meta.url)), '../dist')
const base = process.argv[2]
const limit = 200 * 1000

const kb = (bytes) => (bytes / 1000).toFixed(1).padStart(7) + ' KB'

/** Returns the compressed size of the scripts and stylesheets that index.html references. */
function firstLoad(folder) {
  const index = join(folder, 'index.html')
  if (!existsSync(index)) return undefined
  const page = readFileSync(index, 'utf8')
  const files = [...page.matchAll(/(?:src|href)="\/([^"]+\.(?:js|css))"/g)].map((match) => match[1])
  const parts = files.map((file) => readFileSync(join(folder, file)))
  const sum = (compress) => parts.reduce((total, part) => total + compress(part).length, 0)
  return { gzip: sum(gzipSync), brotli: sum(brotliCompressSync) }
}

for (const name of ['chat', 'console']) {
  const now = firstLoad(join(dist, name))
  if (!now) continue
  const before = base ? firstLoad(join(base, name)) : undefined
  const grew = before
    ? `, ${now.gzip >= before.gzip ? '+' : ''}${now.gzip - before.gzip} bytes compared with the base`
    : ''
  console.log(`${name.padEnd(8)} first load ${kb(now.gzip)} gzip, ${kb(now.brotli)} brotli${grew}`)
  if (now.gzip > limit) {
    console.error(`${name}: initial load exceeds ${limit / 1000} KB; lazy-load part of the bundle`)
    process.exitCode = 1
  }
}
