import { createSubscriber } from 'svelte/reactivity'
import { toApiError } from './problem'
import type { Feed, Page } from './types'

const refreshDelayMs = 300
/** The feed offers no more pages once it has this many entries. Pages can be short, so their number says nothing. */
const entriesMax = 2_000
/** The maximum number of consecutive pages without a new entry that one load skips. */
const emptyPagesMax = 40
/** A feed that is displayed again loads as many pages as it had, up to this limit. */
const restoredPagesMax = 10

interface State<E> {
  entries: readonly E[]
  pages: number
  next?: string
  problem?: string
}

/** The entries to show until the server's first page arrives. */
interface Fallback<E> {
  load(): Promise<readonly E[]>
  /** Reports whether a banner already tells the user that the server is unreachable. */
  isDisconnected(): boolean
}

/** A paginated list that is loaded and refreshed only while a component displays it. */
export class FeedModel<E> implements Feed<E> {
  #state = $state.raw<State<E>>({ entries: [], pages: 0 })
  /** Set while the feed is displayed. */
  #notify?: () => void
  #queue: Promise<void> = Promise.resolve()
  #refreshScheduled = false
  #earlierPages = 0

  readonly #subscribe = createSubscriber((notify) => {
    this.#notify = notify
    void this.reload()
    void this.fallback?.load().then(
      (entries) => this.#notify && this.#state.pages === 0 && this.#set({ ...this.#state, entries }),
      () => undefined,
    )
    return () => {
      this.#notify = undefined
      this.#earlierPages = Math.min(this.#state.pages, restoredPagesMax)
      this.#state = { entries: [], pages: 0 }
    }
  })

  /** `select` adjusts the loaded entries to changes that the next refresh will confirm. */
  constructor(
    readonly fetchPage: (cursor?: string) => Promise<Page<E>>,
    readonly select: (entries: readonly E[]) => readonly E[],
    readonly keyOf: (entry: E) => string,
    readonly fallback?: Fallback<E>,
  ) {}

  get #displayed(): State<E> {
    this.#subscribe()
    return this.#state
  }

  get #readableOffline(): boolean {
    return !!this.fallback?.isDisconnected() && this.items.length > 0
  }

  /** The loaded entries. Unlike `items`, reading them does not count as displaying the feed. */
  get loaded(): readonly E[] {
    return this.#state.entries
  }

  get items() {
    return this.select(this.#displayed.entries)
  }
  get loading() {
    return this.#displayed.pages === 0 && !this.problem && !this.#readableOffline
  }
  get problem() {
    return this.#readableOffline ? undefined : this.#displayed.problem
  }
  get hasMore() {
    return !!this.#displayed.next && this.#state.entries.length < entriesMax
  }

  more(): Promise<void> {
    return this.#enqueue(async () => {
      if (this.hasMore) await this.#load(this.#state, this.#state.pages + 1)
    })
  }

  reload(): Promise<void> {
    return this.#enqueue(() => {
      this.#refreshScheduled = false
      return this.#load({ entries: [], pages: 0 }, this.#state.pages || this.#earlierPages)
    }).catch((err) => this.#set({ ...this.#state, problem: toApiError(err).message }))
  }

  /** Schedules a reload if the feed is displayed. */
  invalidate(): void {
    if (!this.#notify || this.#refreshScheduled) return
    this.#refreshScheduled = true
    setTimeout(() => void this.reload(), refreshDelayMs)
  }

  #enqueue(work: () => Promise<void>): Promise<void> {
    return (this.#queue = this.#queue.then(work, work))
  }

  /** Extends a state to the given number of pages, and further until it has a new entry. */
  async #load({ entries, pages, next }: State<E>, wanted: number): Promise<void> {
    const all = new Map(entries.map((e) => [this.keyOf(e), e]))
    const lastPage = pages + emptyPagesMax
    do {
      const page = await this.fetchPage(next)
      for (const e of page.items) all.set(this.keyOf(e), e)
      next = page.next
      pages++
    } while (next && all.size < entriesMax && (pages < wanted || (all.size === entries.length && pages < lastPage)))
    this.#set({ entries: [...all.values()], pages, next })
  }

  #set(state: State<E>): void {
    this.#state = state
    this.#notify?.()
  }
}
