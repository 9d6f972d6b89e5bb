import { Api, browser, Door, Edges, pause, type Ground } from './api'
import { EmojiModel } from './emoji.svelte'
import { dropKeep, openKeep, type Keep } from './keep'
import { troubleOf, Trouble } from './problem'
import { openTabs } from './tabs'
import type * as T from './types'
import type { WireSession } from './wire'
import { idOf, WorkspaceModel, type Facts, type Tabs } from './workspace.svelte'

/** The browser services that the app depends on. Tests replace them with fakes. */
export interface Surroundings {
  ground: Ground
  keep: (name: string) => Promise<Keep>
  drop: (name: string) => Promise<void>
  tabs: (name: string, hear: (word: string) => void) => Tabs
}

const here: Surroundings = { ground: browser, keep: openKeep, drop: dropKeep, tabs: openTabs }

const listKey = 'parley:sessions'
const askEvery = 5_000
/** The user's presence changes to away after the page has been hidden for this long. */
const awayMs = 5 * 60_000
const triesMax = 5
const settleMs = 1_000

/** Starts the client. It shows cached data immediately, then fetches the current sessions from the server. */
export function openApp(around: Partial<Surroundings> = {}): T.App {
  const app = new AppModel({ ...here, ...around })
  void app.start()
  return app
}

export class AppModel implements T.App {
  ready = $state(false)
  workspaces = $state.raw<readonly WorkspaceModel[]>([])
  readonly emoji = new EmojiModel()
  readonly #edges: Edges
  readonly #door: Door
  #closed = false
  #away?: ReturnType<typeof setTimeout>

  constructor(readonly around: Surroundings) {
    this.#edges = new Edges(around.ground)
    this.#door = new Door(this.#edges)
  }

  async start(): Promise<void> {
    globalThis.addEventListener?.('online', this.#wake)
    globalThis.addEventListener?.('pageshow', this.#wake)
    globalThis.document?.addEventListener('visibilitychange', this.#looked)
    await Promise.all(kept().map((f) => this.#enter(f)))
    if (this.workspaces.length > 0) this.ready = true
    while (!this.#closed) {
      try {
        const away = await this.#reconcile()
        this.ready = true
        if (!away) break
      } catch {
        // Retry below. Signed-in users can read cached data in the meantime.
      }
      await pause(askEvery)
    }
    if (this.workspaces.length > 0) await this.#settle()
  }

  /**
   * Discovers other edges for failover, then registers the service worker for offline use. Registration is delayed
   * because it downloads the client again and would compete with the initial requests.
   */
  async #settle(): Promise<void> {
    await this.#door.learnEdges().catch(() => undefined)
    await pause(settleMs)
    // Without a service worker (in a private window or in development), the client cannot start offline.
    if (import.meta.env?.PROD && 'serviceWorker' in navigator) {
      await navigator.serviceWorker.register('/worker.js').catch(() => undefined)
    }
  }

  /** Syncs the workspaces with the server's session list. Returns true if a new session's cell was unavailable. */
  async #reconcile(): Promise<boolean> {
    const { sessions } = await this.#door.sessions()
    const ids = new Set(sessions.map((s) => s.id))
    for (const w of this.workspaces) if (!ids.has(w.facts.session)) w.over()
    const known = new Set(this.workspaces.map((w) => w.facts.session))
    await Promise.all(sessions.filter((s) => !known.has(s.id) && !s.away).map((s) => this.#enter(factsOf(s))))
    return sessions.some((s) => s.away && !known.has(s.id))
  }

  async #enter(facts: Facts): Promise<WorkspaceModel> {
    const name = nameOf(facts)
    const keep = await this.around.keep(name)
    const tabs = this.around.tabs(name, (word) => w.heard(word))
    const api = new Api(this.#edges, facts.session)
    const w = new WorkspaceModel(facts, api, keep, tabs)
    api.onOver = () => w.over()
    const old = this.workspaces.find((o) => o.id === w.id)
    if (old) await old.stop()
    await w.start()
    const others = this.workspaces.filter((o) => o.id !== w.id)
    this.workspaces = [...others, w].sort((a, b) => a.name.localeCompare(b.name) || a.me.name.localeCompare(b.me.name))
    this.#note()
    return w
  }

  #note(): void {
    try {
      localStorage.setItem(listKey, JSON.stringify(this.workspaces.map((w) => w.facts)))
    } catch {
      // Storage is blocked, so the next start has to wait for the server's session list.
    }
  }

  workspace(id: string): WorkspaceModel | undefined {
    return this.workspaces.find((w) => w.id === id)
  }

  async look(link: string): Promise<T.Invitation> {
    interface Looked {
      workspace: { id: string; name: string }
      user: { name: string; display_name: string }
      expires_ts: string
    }
    const l = await this.#insist(() => this.#door.post<Looked>('/api/v1/links/look', { link }))
    const person = { name: l.user.name, displayName: l.user.display_name || l.user.name }
    return { workspace: l.workspace, person, expires: Date.parse(l.expires_ts) }
  }

  async signIn(link: string): Promise<WorkspaceModel> {
    // The link is single-use. If the response is lost, a retry with the same key returns the same session.
    const key = { 'Idempotency-Key': crypto.getRandomValues(new Uint32Array(4)).join('-') }
    const s = await this.#insist(() =>
      this.#door.post<WireSession>('/api/v1/sessions', { link, device: device() }, key),
    )
    const w = await this.#enter(factsOf(s))
    this.ready = true
    void this.#settle()
    return w
  }

  /** Retries transient errors without failover, because only the edge that served the page can set the cookie. */
  async #insist<R>(ask: () => Promise<R>): Promise<R> {
    for (let n = 1; ; n++) {
      try {
        return await ask()
      } catch (err) {
        const t = troubleOf(err)
        if (!t.passes || n === triesMax) throw t
        await pause(Math.max(t.wait, n * 300))
      }
    }
  }

  async signOut(workspaceId: string): Promise<void> {
    const w = this.workspace(workspaceId)
    if (!w) return
    try {
      if (w.status !== 'signedout') await w.endDevice(w.facts.session)
    } catch (err) {
      if (!(err instanceof Trouble) || err.kind !== 'unauthentic') throw err
    }
    this.workspaces = this.workspaces.filter((o) => o !== w)
    this.#note()
    await w.stop()
    w.forget()
    await this.around.drop(nameOf(w.facts))
  }

  #wake = (): void => {
    for (const w of this.workspaces) w.wake()
  }

  #looked = (): void => {
    const seen = document.visibilityState === 'visible'
    clearTimeout(this.#away)
    if (seen) this.#wake()
    else this.#away = setTimeout(() => this.#present(false), awayMs)
    if (seen) this.#present(true)
  }

  #present(active: boolean): void {
    for (const w of this.workspaces) w.active = active
  }

  close(): void {
    this.#closed = true
    clearTimeout(this.#away)
    globalThis.removeEventListener?.('online', this.#wake)
    globalThis.removeEventListener?.('pageshow', this.#wake)
    globalThis.document?.removeEventListener('visibilitychange', this.#looked)
    for (const w of this.workspaces) void w.stop()
  }
}

function nameOf(f: Facts): string {
  return `parley:${idOf(f)}`
}

function factsOf(s: WireSession): Facts {
  return { session: s.id, workspace: s.workspace, user: s.user }
}

function kept(): Facts[] {
  try {
    return JSON.parse(localStorage.getItem(listKey) ?? '[]') as Facts[]
  } catch {
    return []
  }
}

/** Returns a readable name for this browser and operating system. */
function device(): string {
  const agent = navigator.userAgent
  const found = (names: [RegExp, string][]) => names.find(([is]) => is.test(agent))?.[1] ?? ''
  const name = found([
    [/Firefox/, 'Firefox'],
    [/Edg\//, 'Edge'],
    [/OPR\//, 'Opera'],
    [/Chrome|Chromium/, 'Chrome'],
    [/Safari/, 'Safari'],
  ])
  const system = found([
    [/Android/, 'Android'],
    [/iPhone|iPad/, 'iOS'],
    [/Windows/, 'Windows'],
    [/Mac OS/, 'macOS'],
    [/Linux/, 'Linux'],
  ])
  return [name || 'Browser', system].filter(Boolean).join(', ')
}
