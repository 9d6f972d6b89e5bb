/*
 * A derived value over a whole list reads every item again when one of them changes. The functions in this file derive
 * a value per chunk, so a change reads only the items of its chunk.
 */
const chunkSize = 32

/** Returns a reactive function that sums the values of a range of items. By default, it sums all of them. */
export function summed<T>(
  items: () => readonly T[],
  value: (item: T) => number,
): (from?: number, to?: number) => number {
  const sum = (part: readonly T[]) => part.reduce((total, item) => total + value(item), 0)
  const chunks = $derived(split(items()).map((part) => ({ part, total: memoized(() => sum(part)) })))
  return (from = 0, to = Infinity) =>
    chunks.reduce((result, { part, total }, i) => {
      const [start, end] = [from - i * chunkSize, to - i * chunkSize]
      if (start >= part.length || end <= 0) return result
      return result + (start <= 0 && end >= part.length ? total() : sum(part.slice(Math.max(start, 0), end)))
    }, 0)
}

/** Returns a reactive function that selects the items that pass a test. */
export function filtered<T>(items: () => readonly T[], test: (item: T) => boolean): () => readonly T[] {
  const chunks = $derived(split(items()).map((part) => stable(() => part.filter(test))))
  return stable(() => chunks.flatMap((chunk) => chunk()))
}

/** Returns a reactive function that notifies its readers only if the list's items or their order have changed. */
export function stable<T>(compute: () => readonly T[]): () => readonly T[] {
  let last: readonly T[] = []
  return memoized(() => {
    const items = compute()
    if (items.length !== last.length || items.some((item, i) => item !== last[i])) last = items
    return last
  })
}

function memoized<V>(compute: () => V): () => V {
  const value = $derived.by(compute)
  return () => value
}

function split<T>(items: readonly T[]): T[][] {
  const count = Math.ceil(items.length / chunkSize)
  return Array.from({ length: count }, (_, i) => items.slice(i * chunkSize, (i + 1) * chunkSize))
}
