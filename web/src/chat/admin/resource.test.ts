import { expect, test } from 'vitest'
import type { Page } from '../model/types'
import { pageOf, Pager, pageSize } from './resource.svelte'

const numbers = Array.from({ length: 2 * pageSize + 1 }, (_, i) => i)

test('a pager moves forward and back, and holds one page', async () => {
  const pager = new Pager(async (cursor) => pageOf(numbers, cursor))
  await pager.first()
  await pager.next()
  await pager.next()
  await pager.next()
  expect([pager.number, pager.value?.items]).toEqual([3, [2 * pageSize]])
  await pager.previous()
  expect([pager.number, pager.value?.items]).toEqual([2, numbers.slice(pageSize, 2 * pageSize)])
})

test('a double click on Next advances by one page', async () => {
  const pager = new Pager(async (cursor) => pageOf(numbers, cursor))
  await pager.first()
  await Promise.all([pager.next(), pager.next()])
  expect([pager.number, pager.value?.items[0]]).toEqual([2, pageSize])
})

test('a slow response does not replace the response to a later search', async () => {
  const respond: ((page: Page<string>) => void)[] = []
  const pager = new Pager<string>(() => new Promise((resolve) => respond.push(resolve)))
  const [slow, fast] = [pager.first(), pager.first()]
  respond[1]?.({ items: ['later'] })
  await fast
  respond[0]?.({ items: ['earlier'] })
  await slow
  expect(pager.value?.items).toEqual(['later'])
})
