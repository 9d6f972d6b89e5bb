import { flushSync } from 'svelte'
import { SvelteMap } from 'svelte/reactivity'
import { expect, it, vi } from 'vitest'
import { filtered, summed } from './chunked.svelte'
import { display } from './testing/display.svelte'

const ids = Array.from({ length: 1_000 }, (_, i) => i)

function setUp() {
  const values = new SvelteMap(ids.map((id) => [id, id]))
  return { values, read: vi.fn((id: number) => values.get(id) ?? 0) }
}

it.for([
  [0, 0],
  [3, 7],
  [31, 33],
  [32, 64],
  [5, 999],
  [990, Infinity],
])('sums the items from %d to %d', ([from, to]) => {
  const sum = summed(() => ids, setUp().read)
  expect(sum(from, to)).toBe(ids.slice(from, to).reduce((a, b) => a + b, 0))
})

it('reads only one chunk to update a sum', () => {
  const { values, read } = setUp()
  const total = display(summed(() => ids, read))
  read.mockClear()
  flushSync(() => values.set(500, 0))
  expect(total.value).toBe(499_000)
  expect(read).toHaveBeenCalledTimes(32)
})

it('reads only one chunk to update a selection, and keeps an unchanged one', () => {
  const { values, read } = setUp()
  const selection = display(
    filtered(
      () => ids,
      (id) => read(id) >= 998,
    ),
  )
  const before = selection.value
  read.mockClear()
  flushSync(() => values.set(500, 0))
  expect(selection.value).toBe(before)
  expect(read).toHaveBeenCalledTimes(32)
  flushSync(() => values.set(500, 1_000))
  expect(selection.value).toEqual([500, 998, 999])
})
