import type { Apps, AppSummary } from './app-types'
import { allPages } from './pages'
import type { Workspace } from './types'

/** No event reports a new app, so opening a conversation or reconnecting reloads a list that is older than this. */
const listTtlMs = 5 * 60_000

export class AppsModel implements Apps {
  list = $state.raw<readonly AppSummary[]>()
  modalChanges = $state(0)
  homeChanges = $state(0)
  readonly #requested = new Set<string>()
  #loading = Promise.resolve()
  #queued = false
  #loadedAt = Infinity
  #failed = false

  constructor(readonly ws: Pick<Workspace, 'api'>) {}

  of(user: Parameters<Apps['of']>[0]): AppSummary | undefined {
    if (!user?.bot) return undefined
    const app = this.list?.find(({ id }) => id === user.id)
    if (!app && !this.#requested.has(user.id)) this.load()
    this.#requested.add(user.id)
    return app
  }

  /** Loads the list after the request in progress. If that fails, the next reconnect retries. */
  load(): void {
    if (this.#queued) return
    this.#queued = true
    const fetchList = async () => {
      this.#queued = false
      this.#failed = false
      this.#loadedAt = Date.now()
      this.list = (await allPages<{ apps: AppSummary[] }>(this.ws.api, '/api/v1/apps')).flatMap((page) => page.apps)
    }
    this.#loading = this.#loading.then(fetchList).catch(() => void (this.#failed = true))
  }

  refresh(): void {
    if (Date.now() - this.#loadedAt > listTtlMs) this.load()
  }

  onEvent(type: 'modals' | 'app_home'): void {
    if (type === 'modals') this.modalChanges++
    else this.homeChanges++
    if (!this.list?.length) this.load()
  }

  /** Reloads what may have changed while the client was disconnected. */
  invalidate(): void {
    this.modalChanges++
    this.homeChanges++
    if (this.#failed || !this.list) this.load()
    else this.refresh()
  }
}
