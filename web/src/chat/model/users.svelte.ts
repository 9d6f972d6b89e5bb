import { sleep, type Api } from './api'
import type { Store } from './store'
import { fold } from './spans'
import type { User, Presence } from './types'
import type { WireUser } from './wire'

export class UserModel implements User {
  name = $state('')
  displayName = $state('')
  label = $state('')
  presence = $state<Presence>('unknown')
  inactive = $state(false)
  known = $state(false)

  /** The label stays empty while the name loads, and falls back to the ID only if loading fails. */
  constructor(readonly id: string) {
    this.name = id
  }
}

/** The maximum number of IDs per request, and the page size for listing users. */
const idsMax = 200
const pageSize = 1_000
const pagesMax = 100
/** User lookups within this window are batched. */
const batchWindowMs = 15
const onlineMax = 31

/** The user cache. A workspace can have many thousands of users, so each is loaded on first use. */
export class UserCache {
  #all = new Map<string, UserModel>()
  #idByName = new Map<string, string>()
  #idsByDisplayName = new Map<string, Set<string>>()
  #pendingIds = new Set<string>()
  #next?: Promise<void>
  #onlineIds = new Set<string>()
  #online = $state.raw<readonly UserModel[]>([])
  #presenceTimer?: ReturnType<typeof setTimeout>
  readonly online: readonly UserModel[] = $derived([...this.#online].sort((a, b) => a.label.localeCompare(b.label)))

  constructor(
    readonly api: Api,
    readonly store: Store,
  ) {}

  get(id: string): UserModel {
    const existing = this.#all.get(id)
    if (existing) return existing
    const p = new UserModel(id)
    this.#all.set(id, p)
    void this.#enqueue(id)
    return p
  }

  /** Returns a user after trying to load their name. */
  async getOrFetch(id: string): Promise<UserModel> {
    const p = this.get(id)
    if (!p.known) await this.#enqueue(id)
    return p
  }

  /** Resolves a username to the ID of a cached user. */
  resolveUser = (name: string): string | undefined => this.#idByName.get(fold(name))

  /** Fetches users by ID. Older servers ignore `ids` and list all users, in which case this scans the pages. */
  async #fetch(ids: Set<string>): Promise<void> {
    let after: string | undefined
    for (let n = 0; n < pagesMax && ids.size > 0; n++) {
      const query = { ids: [...ids].join(','), limit: pageSize, after }
      const got = await this.api.get<{ users: WireUser[]; next?: string }>('/api/v1/users', query)
      const requested = got.users.filter((u) => ids.delete(u.id))
      this.update(requested)
      after = got.next
      if (requested.length === got.users.length || !after) return
    }
  }

  /** Returns the cached users with a word in their name that starts with the text, best match first. */
  find(text: string, limit: number, among: Iterable<UserModel> = this.#all.values()): UserModel[] {
    const want = fold(text)
    const rank = (p: UserModel) => {
      const names = [fold(p.name), fold(p.displayName)]
      if (names.includes(want)) return 0
      if (names.some((n) => n.startsWith(want))) return 1
      return names.some((n) => n.split(/[\s._-]+/).some((w) => w.startsWith(want))) ? 2 : 3
    }
    return [...among]
      .filter((p) => p.known && !p.inactive)
      .map((p) => ({ p, rank: rank(p) }))
      .filter((x) => x.rank < 3)
      .sort((a, b) => a.rank - b.rank || a.p.label.localeCompare(b.p.label))
      .slice(0, limit)
      .map((x) => x.p)
  }

  update(users: readonly WireUser[], persist = true): UserModel[] {
    const out = users.map((u) => {
      let p = this.#all.get(u.id)
      if (!p) this.#all.set(u.id, (p = new UserModel(u.id)))
      this.#idsByDisplayName.get(fold(p.displayName))?.delete(p.id)
      p.name = u.name
      p.displayName = u.display_name
      p.inactive = u.inactive ?? false
      p.known = true
      this.#idByName.set(fold(u.name), u.id)
      const key = fold(u.display_name)
      const same = this.#idsByDisplayName.get(key) ?? new Set()
      this.#idsByDisplayName.set(key, same.add(u.id))
      return p
    })
    for (const p of out) {
      for (const id of this.#idsByDisplayName.get(fold(p.displayName)) ?? []) this.#label(id)
      this.#label(this.#idsByDisplayName.size ? [...(this.#idsByDisplayName.get(fold(p.name)) ?? [])][0] : undefined)
    }
    if (persist && users.length) void this.store.transact([], () => ({ put: users.map((u) => ['people', u]) }))
    return out
  }

  /** Sets a user's label to the display name, adding the username if the display name is ambiguous. */
  #label(id: string | undefined): void {
    const p = id && this.#all.get(id)
    if (!p) return
    const key = fold(p.displayName)
    const other = this.#idByName.get(key)
    const shared = (this.#idsByDisplayName.get(key)?.size ?? 0) > 1 || (other !== undefined && other !== p.id)
    if (!p.displayName) p.label = p.name
    else p.label = shared && key !== fold(p.name) ? `${p.displayName} (${p.name})` : p.displayName
  }

  presence(status: Presence, id?: string): void {
    if (id) this.get(id).presence = status
    else for (const p of this.#all.values()) p.presence = status
    if (id) this.#onlineIds.delete(id)
    else this.#onlineIds.clear()
    if (id && status === 'online') this.#onlineIds.add(id)
    // Presence events arrive in bursts, so batch the update.
    this.#presenceTimer ??= setTimeout(() => {
      this.#presenceTimer = undefined
      this.#online = [...this.#onlineIds].slice(0, onlineMax).map((id) => this.get(id))
    }, batchWindowMs)
  }

  /** Retries the users whose names failed to load. */
  retry(): void {
    for (const p of this.#all.values()) if (!p.known) void this.#enqueue(p.id)
  }

  #enqueue(id: string): Promise<void> {
    this.#pendingIds.add(id)
    this.#next ??= sleep(batchWindowMs).then(() => this.#load())
    return this.#next
  }

  async #load(): Promise<void> {
    this.#next = undefined
    const ids = [...this.#pendingIds]
    this.#pendingIds.clear()
    const stored = await Promise.all(ids.map((id) => this.store.get<WireUser>('people', id)))
    this.update(
      stored.filter((u) => u !== undefined),
      false,
    )
    // Names can change, so also refetch stored users once per page load.
    for (let i = 0; i < ids.length; i += idsMax) {
      const part = ids.slice(i, i + idsMax)
      try {
        await this.#fetch(new Set(part))
      } catch {
        break // retried after reconnecting
      }
    }
    for (const id of ids) {
      const p = this.#all.get(id)
      if (p && !p.known) p.label = id
    }
  }
}
