import { deleteShare } from '../share/storage'
import { Activity } from './activity'
import { Api, browser, PublicApi, idempotencyKey, sleep } from './api'
import { Edges, type Transport } from './edges'
import { deviceName, pushDeviceKey } from './device'
import { standardEmoji } from './emoji.svelte'
import { deleteStore, openStore, type Store } from './store'
import { toApiError, ApiError } from './problem'
import { openTabs, type Tabs } from './tabs'
import type * as T from './types'
import type { WireSession } from './wire'
import { idOf, WorkspaceModel, type SessionInfo } from './workspace.svelte'

/** The browser services that the app depends on. Tests replace them with fakes. */
export interface Environment {
  transport: Transport
  store: (name: string) => Promise<Store>
  deleteStore: (name: string) => Promise<void>
  tabs: (name: string, listener: (message: string) => void) => Tabs
}

const browserEnvironment: Environment = {
  transport: browser,
  store: openStore,
  deleteStore: deleteStore,
  tabs: openTabs,
}

const listKey = 'parley:sessions'
const edgesIntervalMs = 15 * 60_000
const edgesRetryMs = 30_000
const retryIntervalMs = 5_000
const maxAttempts = 5
const workerDelayMs = 1_000

/** Starts the client. It shows cached data immediately, then fetches the current sessions from the server. */
export function openApp(env: Partial<Environment> = {}): T.App {
  const app = new AppModel({ ...browserEnvironment, ...env })
  void app.start()
  return app
}

export class AppModel implements T.App {
  ready = $state(false)
  workspaces = $state.raw<readonly WorkspaceModel[]>([])
  readonly emoji = standardEmoji
  readonly #edges: Edges
  readonly #publicApi: PublicApi
  #closed = false
  readonly #activity = new Activity(() => this.#reportActivity())

  constructor(readonly env: Environment) {
    this.#edges = new Edges(env.transport)
    this.#publicApi = new PublicApi(this.#edges)
  }

  async start(): Promise<void> {
    globalThis.addEventListener?.('online', this.#onNetworkChange)
    globalThis.addEventListener?.('offline', this.#onNetworkChange)
    globalThis.addEventListener?.('pageshow', this.#wake)
    globalThis.document?.addEventListener('visibilitychange', this.#onVisibilityChange)
    this.#activity.start()
    await Promise.all(savedSessions().map((f) => this.#openWorkspace(f)))
    if (this.workspaces.length > 0) this.ready = true
    while (!this.#closed) {
      try {
        const incomplete = await this.#reconcile()
        this.ready = true
        if (!incomplete) break
      } catch {
        // Retry below. Signed-in users can read cached data in the meantime.
      }
      await sleep(retryIntervalMs)
    }
    if (this.workspaces.length > 0) await this.#prepareFailover()
  }

  /**
   * Discovers other edges for failover, then registers the service worker for offline use. Registration is delayed
   * because it downloads the client again and would compete with the initial requests.
   */
  async #prepareFailover(): Promise<void> {
    void this.#followEdges()
    await sleep(workerDelayMs)
    if (!import.meta.env?.PROD) return
    await import('../preload').then(({ preload }) => preload()).catch(() => undefined)
    // Without a service worker, as in a private window, the client cannot start offline.
    if ('serviceWorker' in navigator) await navigator.serviceWorker.register('/worker.js').catch(() => undefined)
  }

  /** Keeps the list of edges current, so that the page also returns to a nearer one that was down. */
  async #followEdges(): Promise<void> {
    while (!this.#closed) {
      const listed = await this.#publicApi.discoverEdges().then(
        () => true,
        () => false,
      )
      await sleep(listed ? edgesIntervalMs : edgesRetryMs)
    }
  }

  /** Syncs the workspaces with the server's session list. Returns true if a new session's cell was unavailable. */
  async #reconcile(): Promise<boolean> {
    const { sessions } = await this.#publicApi.sessions()
    for (const w of this.workspaces) {
      const current = sessions.find((s) => s.id === w.session)
      if (!current) w.sync.onSessionEnded()
      else if (!current.away) w.applySettings(current.workspace)
    }
    if (this.workspaces.length > 0) this.#saveSessions()
    const known = new Set(this.workspaces.map((w) => w.sessionInfo.session))
    await Promise.all(
      sessions.filter((s) => !known.has(s.id) && !s.away).map((s) => this.#openWorkspace(sessionInfoOf(s))),
    )
    return sessions.some((s) => s.away && !known.has(s.id))
  }

  async #openWorkspace(sessionInfo: SessionInfo): Promise<WorkspaceModel> {
    const name = nameOf(sessionInfo)
    const store = await this.env.store(name)
    const tabs = this.env.tabs(name, (message) => w.onTabMessage(message))
    const api = new Api(this.#edges, sessionInfo.session)
    const w = new WorkspaceModel(sessionInfo, api, store, tabs)
    api.onSessionEnded = () => w.sync.onSessionEnded()
    const old = this.workspaces.find((o) => o.id === w.id)
    if (old) await old.stop()
    await w.start()
    const others = this.workspaces.filter((o) => o.id !== w.id)
    this.workspaces = [...others, w].sort((a, b) => a.name.localeCompare(b.name) || a.me.name.localeCompare(b.me.name))
    this.#saveSessions()
    this.#reportActivity()
    return w
  }

  #saveSessions(): void {
    try {
      localStorage.setItem(listKey, JSON.stringify(this.workspaces.map((w) => w.sessionInfo)))
    } catch {
      // Storage is blocked, so the next start has to wait for the server's session list.
    }
  }

  workspace(id: string): WorkspaceModel | undefined {
    return this.workspaces.find((w) => w.id === id)
  }

  async previewLink(link: string): Promise<T.Invitation> {
    interface LinkPreview {
      workspace: { id: string; name: string }
      user: { name: string; display_name: string }
      expires_ts: string
    }
    const l = await this.#withRetry(() => this.#publicApi.post<LinkPreview>('/api/v1/links/look', { link }))
    const user = { name: l.user.name, displayName: l.user.display_name || l.user.name }
    return { workspace: l.workspace, user, expires: Date.parse(l.expires_ts) }
  }

  async signIn(link: string): Promise<WorkspaceModel> {
    // The link is single-use. If the response is lost, a retry with the same key returns the same session.
    const key = idempotencyKey()
    const s = await this.#withRetry(() =>
      this.#publicApi.post<WireSession>('/api/v1/sessions', { link, device: deviceName() }, key),
    )
    const w = await this.#openWorkspace(sessionInfoOf(s))
    // If another user's session in this workspace has ended, this one replaces it.
    for (const old of this.workspaces)
      if (old.status === 'signedout' && old.sessionInfo.workspace.id === s.workspace.id) await this.signOut(old.id)
    this.ready = true
    void this.#prepareFailover()
    return w
  }

  /** Retries transient errors without failover, because only the edge that served the page can set the cookie. */
  async #withRetry<R>(send: () => Promise<R>): Promise<R> {
    for (let n = 1; ; n++) {
      try {
        return await send()
      } catch (err) {
        const t = toApiError(err)
        if (!t.retryable || n === maxAttempts) throw t
        await sleep(Math.max(t.retryAfterMs, n * 300))
      }
    }
  }

  async signOut(workspaceId: string): Promise<void> {
    const w = this.workspace(workspaceId)
    if (!w) return
    w.readState.flush()
    try {
      if (w.status !== 'signedout') await w.revokeSession(w.sessionInfo.session)
    } catch (err) {
      if (!(err instanceof ApiError) || err.kind !== 'unauthentic') throw err
    }
    this.workspaces = this.workspaces.filter((o) => o !== w)
    this.#saveSessions()
    await w.stop()
    for (const drafts of [w.drafts, w.broadcasts, w.edits]) drafts.clear()
    w.draftSync.clear()
    w.timelines.clear()
    w.uploads.clear()
    await Promise.all([this.env.deleteStore(nameOf(w.sessionInfo)), deleteShare()])
  }

  #onNetworkChange = ({ type }: Event): void => {
    for (const w of this.workspaces) w.sync.browserOffline = type === 'offline'
    if (type === 'online') this.#wake()
  }

  #wake = (): void => {
    for (const w of this.workspaces) w.stream.wake()
  }

  #onVisibilityChange = (): void => {
    const visible = document.visibilityState === 'visible'
    if (visible) this.#activity.onInput()
    this.#reportActivity()
    if (visible) this.#wake()
  }

  /** Phones suspend a hidden page without warning, so a browser that receives push messages is idle once it is hidden. */
  #reportActivity(): void {
    const hidden = globalThis.document?.visibilityState === 'hidden'
    for (const w of this.workspaces) {
      if (hidden || !this.#activity.active) w.readState.flush() // timers may not run again
      if (hidden) void Promise.all([w.cache.flush(), w.channelList.save()])
      w.stream.setActive(this.#activity.active && !(hidden && localStorage.getItem(pushDeviceKey(w.id))))
    }
  }

  close(): void {
    this.#closed = true
    this.#activity.stop()
    globalThis.removeEventListener?.('online', this.#onNetworkChange)
    globalThis.removeEventListener?.('offline', this.#onNetworkChange)
    globalThis.removeEventListener?.('pageshow', this.#wake)
    globalThis.document?.removeEventListener('visibilitychange', this.#onVisibilityChange)
    for (const w of this.workspaces) void w.stop()
  }
}

function nameOf(f: SessionInfo): string {
  return `parley:${idOf(f)}`
}

function sessionInfoOf(s: WireSession): SessionInfo {
  return { session: s.id, workspace: s.workspace, user: s.user }
}

function savedSessions(): SessionInfo[] {
  try {
    return JSON.parse(localStorage.getItem(listKey) ?? '[]') as SessionInfo[]
  } catch {
    return []
  }
}
