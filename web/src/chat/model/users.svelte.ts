import { sleep, type Api } from './api'
import { UserGroups } from './groups.svelte'
import type { Store } from './store'
import { fold } from './spans'
import type { Presence } from './types'
import { UserModel } from './user.svelte'
import type { WireUser } from './wire'

/** The maximum number of IDs per request, and the page size for listing users. */
const idsMax = 200
/** User lookups within this window are batched. */
const batchWindowMs = 15
/** The maximum number of usernames per request, which keeps URLs short, and per batch. */
const namesPerRequest = 25
const namesPerBatch = 500
/** The maximum number of usernames that are remembered as already requested. */
const requestedNamesMax = 10_000

/** The user cache. A workspace can have many thousands of users, so each is loaded on first use. */
export class UserCache {
  #all = new Map<string, UserModel>()
  #idByName = new Map<string, string>()
  #idsByDisplayName = new Map<string, Set<string>>()
  #pendingIds = new Set<string>()
  #failedIds = new Set<string>()
  #next?: Promise<void>
  #requestedNames = new Map<string, Promise<void>>()
  #pendingNames: string[] = []
  #nextNames?: Promise<void>
  /** Changes whenever a username may resolve differently. */
  namesVersion = $state(0)
  /** The user groups, whose handles resolve like usernames. */
  readonly groups: UserGroups

  constructor(
    readonly api: Api,
    readonly store: Store,
    readonly watch: (id: string) => () => void,
    readonly onProfileChange: (user: UserModel) => void,
  ) {
    this.groups = new UserGroups(api, () => this.namesVersion++)
  }

  get(id: string): UserModel {
    const existing = this.#all.get(id)
    if (existing) return existing
    const p = new UserModel(id, this.watch)
    this.#all.set(id, p)
    void this.refresh(id)
    return p
  }

  /** Returns a user after trying to load their name. */
  async getOrFetch(id: string): Promise<UserModel> {
    const p = this.get(id)
    if (!p.known) await this.refresh(id)
    return p
  }

  /** Resolves a username to the ID of a cached user, or a handle to that of a user group. */
  resolveUser = (name: string): string | undefined => {
    void this.namesVersion
    return this.#idByName.get(fold(name)) ?? this.groups.get(name)?.id
  }

  /** Resolves a username, and looks it up in the background if it is not cached. */
  resolveOrLoad = (name: string): string | undefined => {
    const id = this.resolveUser(name)
    if (!id) void this.loadNames([name])
    return id
  }

  /** Loads the users with these usernames. Each name is requested once per connection. */
  async loadNames(names: readonly string[]): Promise<void> {
    if (this.#requestedNames.size > requestedNamesMax) this.#requestedNames.clear()
    for (const name of names) {
      if (this.#pendingNames.length >= namesPerBatch) break
      if (this.#idByName.has(fold(name)) || this.#requestedNames.has(name)) continue
      this.#pendingNames.push(name)
      this.#requestedNames.set(name, (this.#nextNames ??= sleep(batchWindowMs).then(() => this.#fetchNames())))
    }
    await Promise.all(names.map((name) => this.#requestedNames.get(name)))
  }

  async #fetchNames(): Promise<void> {
    this.#nextNames = undefined
    const all = this.#pendingNames.splice(0)
    const wanted = [...all]
    try {
      while (all.length > 0) {
        const names = all.splice(0, namesPerRequest).join(',')
        this.update((await this.api.get<{ users: WireUser[] }>('/api/v1/users', { names })).users)
      }
      if (!wanted.every(this.resolveUser)) await this.groups.load()
    } catch {
      // Retried after reconnecting.
    }
  }

  /** Fetches at most idsMax users by ID. */
  async #fetch(ids: string[]): Promise<void> {
    const query = { ids: ids.join(','), limit: idsMax }
    this.update((await this.api.get<{ users: WireUser[] }>('/api/v1/users', query)).users)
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
      .sort((a, b) => a.rank - b.rank || a.p.state.label.localeCompare(b.p.state.label))
      .slice(0, limit)
      .map((x) => x.p)
  }

  update(users: readonly WireUser[], persist = true): UserModel[] {
    // The names whose ambiguity may have changed.
    const affected = new Set<string>()
    const changed: WireUser[] = []
    const out = users.map((u) => {
      let p = this.#all.get(u.id)
      if (!p) this.#all.set(u.id, (p = new UserModel(u.id, this.watch)))
      if ((u.profile_version ?? 0) < p.profileVersion || JSON.stringify(u) === JSON.stringify(p.state.profile)) return p
      const [was, now, name] = [fold(p.displayName), fold(u.display_name), fold(u.name)]
      this.#idsByDisplayName.get(was)?.delete(u.id)
      if (now) this.#idsByDisplayName.set(now, (this.#idsByDisplayName.get(now) ?? new Set<string>()).add(u.id))
      if (this.#idByName.get(name) !== u.id) this.namesVersion++
      if (this.#idByName.get(fold(p.name)) === u.id) this.#idByName.delete(fold(p.name))
      this.#idByName.set(name, u.id)
      p.update({ profile: u, label: u.name })
      affected.add(was).add(now).add(name)
      changed.push(u)
      this.onProfileChange(p)
      return p
    })
    for (const key of affected) for (const id of this.#idsByDisplayName.get(key) ?? []) this.#label(this.get(id))
    if (persist && changed.length > 0)
      void this.store.transact([], () => ({ put: changed.map((u) => ['people', u]) })).catch(() => undefined)
    return out
  }

  /** Sets a user's label to the display name, adding the username if the display name is ambiguous. */
  #label(p: UserModel): void {
    const key = fold(p.displayName)
    const other = this.#idByName.get(key)
    const shared = (this.#idsByDisplayName.get(key)?.size ?? 0) > 1 || (other !== undefined && other !== p.id)
    p.update({ label: shared && key !== fold(p.name) ? `${p.displayName} (${p.name})` : p.displayName })
  }

  /** Sets the presence of one user, or of all users. */
  presence(presence: Presence, id?: string): void {
    for (const p of id ? [this.get(id)] : this.#all.values()) p.update({ presence })
  }

  /** Retries the users who failed to load. */
  retry(): void {
    this.#requestedNames.clear()
    this.namesVersion++
    for (const p of this.#all.values()) if (!p.known || this.#failedIds.has(p.id)) void this.refresh(p.id)
    this.#failedIds.clear()
  }

  /** Loads a user with the next batch. */
  refresh(id: string): Promise<void> {
    this.#pendingIds.add(id)
    this.#next ??= sleep(batchWindowMs).then(() => this.#load())
    return this.#next
  }

  async #load(): Promise<void> {
    this.#next = undefined
    const ids = [...this.#pendingIds]
    this.#pendingIds.clear()
    const stored = await Promise.all(ids.map((id) => this.store.get<WireUser>('people', id).catch(() => undefined)))
    this.update(
      stored.filter((u) => u !== undefined),
      false,
    )
    // Names can change, so also refetch stored users once per page load.
    for (let i = 0; i < ids.length; i += idsMax) {
      const part = ids.slice(i, i + idsMax)
      try {
        await this.#fetch(part)
      } catch {
        for (const id of ids.slice(i)) this.#failedIds.add(id)
        break // retried after reconnecting
      }
    }
    for (const id of ids) {
      const p = this.#all.get(id)
      if (p && !p.known) p.update({ missing: true })
    }
  }
}
