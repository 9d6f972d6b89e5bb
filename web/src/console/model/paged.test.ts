import { expect, test } from 'vitest'
import { ApiError } from '../api/client'
import { PagedList } from './paged.svelte'

/** Returns a list of the rows in `source`, which a test may change, and the page sizes that the list has requested. */
function listOf(source: { rows: string[]; error?: ApiError }, pageSize: number) {
  const sizes: number[] = []
  const list = new PagedList<string>((_, { size = 0, token }) => {
    if (source.error) return Promise.reject(source.error)
    sizes.push(size)
    const end = Number(token) + size
    return Promise.resolve([source.rows.slice(Number(token), end), end < source.rows.length ? String(end) : ''])
  }, pageSize)
  return { list, sizes }
}

test('a poll updates and removes the rows of later pages', async () => {
  const source = { rows: ['a', 'b', 'c', 'd', 'e'] }
  const { list } = listOf(source, 2)
  await list.poller.refresh()
  expect(list.poller.value).toEqual({ rows: ['a', 'b'], hasMore: true })
  await list.showMore()
  expect(list.poller.value).toEqual({ rows: ['a', 'b', 'c', 'd'], hasMore: true })
  source.rows = ['a', 'b', 'D', 'e']
  await list.poller.refresh()
  expect(list.poller.value).toEqual({ rows: ['a', 'b', 'D', 'e'], hasMore: false })
})

test('a list that exceeds the largest page is read in several requests', async () => {
  const rows = Array.from({ length: 1500 }, (_, n) => String(n))
  const { list, sizes } = listOf({ rows }, 600)
  await list.poller.refresh()
  await list.showMore()
  expect(sizes).toEqual([600, 1000, 200])
  expect(list.poller.value?.rows).toEqual(rows.slice(0, 1200))
})

test('failed attempts to show more keep the rows and add only one page', async () => {
  const source: Parameters<typeof listOf>[0] = { rows: ['a', 'b', 'c', 'd'] }
  const { list } = listOf(source, 1)
  await list.poller.refresh()
  source.error = new ApiError('connection refused', 'unreachable')
  await list.showMore()
  await list.showMore()
  expect([list.poller.value?.rows, list.poller.error, list.loadingMore]).toEqual([['a'], source.error, false])
  delete source.error
  await list.poller.refresh()
  expect(list.poller.value?.rows).toEqual(['a', 'b'])
})
