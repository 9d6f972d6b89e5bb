import type { Page } from '../model/types'
import { toApiError } from '../model/problem'

/** A value from the server, with its loading and error state. Only the latest request's response is used. */
export class Resource<T> {
  value = $state.raw<T>()
  loading = $state(true)
  problem = $state('')
  #latest = 0

  constructor(readonly fetch: () => Promise<T>) {}

  /** Fetches the value. It never rejects, and the previous value stays visible until the response arrives. */
  load = async (): Promise<void> => {
    const request = ++this.#latest
    this.loading = true
    this.problem = ''
    try {
      const value = await this.fetch()
      if (request === this.#latest) this.value = value
    } catch (err) {
      if (request === this.#latest) this.problem = toApiError(err).message
    } finally {
      if (request === this.#latest) this.loading = false
    }
  }
}

/** Returns a resource that has started to load. */
export function loaded<T>(fetch: () => Promise<T>): Resource<T> {
  const resource = new Resource(fetch)
  void resource.load()
  return resource
}

export const pageSize = 50

/** One page of a list at a time, so that the list's size does not affect memory or rendering time. */
export class Pager<T> extends Resource<Page<T>> {
  /** The cursors that lead to the current page. It is empty on the first page. */
  #cursors = $state.raw<readonly string[]>([])

  constructor(fetch: (cursor: string | undefined) => Promise<Page<T>>) {
    super(() => fetch(this.#cursors.at(-1)))
  }

  get number(): number {
    return this.#cursors.length + 1
  }

  first = (): Promise<void> => this.#open([])

  previous = (): Promise<void> => this.#open(this.#cursors.slice(0, -1))

  async next(): Promise<void> {
    const cursor = this.value?.next
    if (cursor && cursor !== this.#cursors.at(-1)) await this.#open([...this.#cursors, cursor])
  }

  #open(cursors: readonly string[]): Promise<void> {
    this.#cursors = cursors
    return this.load()
  }
}

const typingDelayMs = 200

/** Calls `load` now, and again shortly after the state that `filter` reads has stopped changing. */
export function loadOnChange(filter: () => unknown, load: () => Promise<void>): void {
  let delayMs = 0
  $effect(() => {
    filter()
    const timer = setTimeout(load, delayMs)
    delayMs = typingDelayMs
    return () => clearTimeout(timer)
  })
}

/** Returns one page of a list that the server sends whole. */
export function pageOf<T>(all: readonly T[], cursor = '0'): Page<T> {
  const end = Number(cursor) + pageSize
  return { items: all.slice(Number(cursor), end), next: end < all.length ? String(end) : undefined }
}
