import { expect, it } from 'vitest'
import { CustomEmojiModel } from './custom-emoji.svelte'
import type { RequestOptions } from './types'

function open(names: string[]) {
  const requests: NonNullable<RequestOptions['query']>[] = []
  const get = async <T>(_: string, query: RequestOptions['query'] = {}) => {
    requests.push(query)
    const rest = names.filter((n) =>
      query.names ? String(query.names).split(',').includes(n) : n > String(query.after ?? ''),
    )
    const page = query.names ? rest : rest.slice(0, 2)
    return { emoji: page.map((name) => ({ name })), next: rest.length > page.length ? page.at(-1) : undefined } as T
  }
  return { requests, table: new CustomEmojiModel({ api: { get }, upload: () => Promise.reject(new Error('unused')) }) }
}

it('looks up the displayed names in batches, once until the emoji change', async () => {
  const names = ['e149']
  const { requests, table } = open(names)
  for (let i = 0; i < 300; i++) table.get(`e${i % 150}`)
  await expect.poll(() => table.get('e149')).toEqual({ name: 'e149' })
  expect(requests.map((q) => String(q.names).split(',').length)).toEqual([100, 50])
  names[0] = 'e0'
  table.refresh()
  await expect.poll(() => [table.get('e0'), table.get('e149')]).toEqual([{ name: 'e0' }, undefined])
})

it('lists all pages on first use', async () => {
  const { requests, table } = open(['a', 'b', 'c'])
  expect(requests).toEqual([])
  await expect.poll(() => table.all?.map((e) => e.name)).toEqual(['a', 'b', 'c'])
  expect(requests).toHaveLength(2)
})
