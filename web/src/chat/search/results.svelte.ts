import type { Page, Problem, SearchHit, SearchPage, User, Workspace } from '../model/types'

export const searchTabs = ['messages', 'files', 'people'] as const

/** The loaded pages of one list of results. */
export class Results<T, P extends Page<T> = Page<T>> {
  items = $state.raw<readonly T[]>([])
  page = $state.raw<P>()
  problem = $state.raw<Problem>()
  busy = $state(false)

  constructor(readonly fetch: (cursor?: string) => Promise<P>) {}

  /** Loads the next page, or else the first. */
  async more(): Promise<void> {
    if (this.busy) return
    this.problem = undefined
    this.busy = true
    try {
      this.page = await this.fetch(this.page?.next)
      this.items = [...this.items, ...this.page.items]
    } catch (err) {
      this.problem = err as Problem
    } finally {
      this.busy = false
    }
  }
}

let searches = 0

/** A search with its results. It outlasts the view, so that the user can open a result and return. */
export class Search {
  readonly id = ++searches
  tab = $state<(typeof searchTabs)[number]>('messages')
  sort = $state<'newest' | 'relevant'>('newest')
  readonly people: Results<User>
  // eslint-disable-next-line svelte/prefer-svelte-reactivity -- nothing renders it
  readonly #messages = new Map<string, Results<SearchHit, SearchPage>>()
  /** Deletions can be missed between two connections. */
  readonly #connections: number

  constructor(
    readonly workspace: Workspace,
    readonly query: string,
  ) {
    this.people = new Results((cursor) => workspace.directory(query.replace(/^(from:)?@?/, '').slice(0, 80), cursor))
    this.#connections = workspace.connections || 1
  }

  /** The results of the Messages or the Files tab, in the chosen order. */
  get messages(): Results<SearchHit, SearchPage> {
    const { sort, workspace } = this
    const query = this.tab === 'files' ? `${this.query} has:file` : this.query
    const key = `${sort} ${query}`
    const results = this.#messages.get(key) ?? new Results((cursor) => workspace.search(query, { cursor, sort }))
    this.#messages.set(key, results)
    return results
  }

  get isCurrent(): boolean {
    return this.#connections === (this.workspace.connections || 1)
  }
}

const recent = new WeakMap<Workspace, readonly Search[]>()
const recentMax = 5

/** Starts a search. With `resume`, it prefers a recent one for the same text. */
export function searchFor(workspace: Workspace, query: string, resume: boolean): Search {
  const all = recent.get(workspace) ?? []
  const search = (resume && all.find((s) => s.query === query && s.isCurrent)) || new Search(workspace, query)
  recent.set(workspace, [search, ...all.filter((s) => s.query !== query)].slice(0, recentMax))
  return search
}
