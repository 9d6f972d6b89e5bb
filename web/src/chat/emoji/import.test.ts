import { strToU8, zipSync } from 'fflate'
import { expect, it } from 'vitest'
import { ApiError } from '../model/problem'
import { EmojiImport } from './import.svelte'

async function run(files: File[], refuse: Record<string, string> = {}) {
  const added: Record<string, string> = {}
  const put = (name: string, value: string) => {
    if (refuse[name]) throw new ApiError(refuse[name], 'refused')
    added[name] = value
  }
  const api = {
    add: async (name: string, image: File) => put(name, await image.text()),
    alias: async (name: string, target: string) => put(name, `alias of ${added[target]}`),
  }
  const job = new EmojiImport(api, new Set(['old']), (name) => name === 'thumbsup')
  await job.run(files)
  return { job, added }
}

it('imports images, an archive and the aliases in a list, and reports the rest', async () => {
  const archive = zipSync({
    'e/9f2c.gif': strToU8('parrot'),
    'e/ship_it.png': strToU8('second'),
    'e/big.png': new Uint8Array(300_000),
    '__MACOSX/e/._9f2c.gif': strToU8('metadata'),
  })
  const emoji = {
    pp: 'alias:partyparrot',
    partyparrot: 'https://emoji.example/T1/partyparrot/9f2c.gif',
    lost: 'https://emoji.example/T1/lost/1.png',
    thumbsup: 'alias:+1',
  }
  const { job, added } = await run(
    [
      ...['Ship It.PNG', 'old.png', 'tada.png', 'logo.svg', 'broken.zip', 'other.json'].map((n) => new File([n], n)),
      new File([archive as Uint8Array<ArrayBuffer>], 'emoji.zip'),
      new File([JSON.stringify({ ok: true, emoji })], 'list.json'),
    ],
    { tada: 'conflict' },
  )
  expect(added).toEqual({ ship_it: 'Ship It.PNG', partyparrot: 'parrot', pp: 'alias of parrot' })
  expect(job).toMatchObject({ added: 3, existing: 1, done: 7, total: 7, problem: '', running: false })
  expect(job.failures.map((f) => f.source).sort()).toEqual([
    ':lost:',
    'broken.zip',
    'e/big.png',
    'logo.svg',
    'other.json',
    'ship_it.png',
    'tada.png',
  ])
})

it('stops when the server is unreachable', async () => {
  const files = Array.from({ length: 100 }, (_, i) => new File(['x'], `e${i}.png`))
  const { job } = await run(files, { e0: 'offline' })
  expect(job).toMatchObject({ problem: 'refused', running: false })
  expect(job.added).toBeLessThan(20)
})
