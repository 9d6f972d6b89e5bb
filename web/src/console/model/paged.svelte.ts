import type { call } from '../api/client'
import type { Page } from '../api/types'
import { Poller } from './poller.svelte'

type List<T> = (rpc: typeof call, page: Page) => Promise<[rows: T[] | undefined, nextToken: string | undefined]>

const pollIntervalMs = 5000
/** The API's limit. */
const maxPageSize = 1000

/** Polls the start of a paginated list. Each poll reads all rows that are shown, so that none of them goes stale. */
export class PagedList<T> {
  readonly poller: Poller<{ rows: T[]; hasMore: boolean }>
  loadingMore = $state(false)

  #pageSize: number
  #limit: number

  constructor(list: List<T>, pageSize: number) {
    this.#pageSize = pageSize
    this.#limit = pageSize
    this.poller = new Poller(async (rpc) => {
      const rows: T[] = []
      let token = ''
      do {
        const [page = [], next = ''] = await list(rpc, {
          size: Math.min(this.#limit - rows.length, maxPageSize),
          token,
        })
        rows.push(...page)
        token = next
      } while (token && rows.length < this.#limit)
      return { rows, hasMore: token !== '' }
    }, pollIntervalMs)
  }

  /** Extends the list by one page. */
  showMore = async () => {
    this.#limit = (this.poller.value?.rows.length ?? 0) + this.#pageSize
    this.loadingMore = true
    await this.poller.refresh()
    this.loadingMore = false
  }
}
