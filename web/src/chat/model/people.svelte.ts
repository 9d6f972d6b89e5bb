import { pause, type Api } from './api'
import type { Keep } from './keep'
import { fold } from './spans'
import type { Person, Presence } from './types'
import type { WireUser } from './wire'

export class PersonModel implements Person {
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
const togetherMs = 15
const onlineMax = 31

/** The user cache. A workspace can have many thousands of users, so each is loaded on first use. */
export class People {
  #all = new Map<string, PersonModel>()
  #named = new Map<string, string>()
  #shown = new Map<string, Set<string>>()
  #wanted = new Set<string>()
  #next?: Promise<void>
  #there = new Set<string>()
  #online = $state.raw<readonly PersonModel[]>([])
  #told?: ReturnType<typeof setTimeout>
  readonly online: readonly PersonModel[] = $derived([...this.#online].sort((a, b) => a.label.localeCompare(b.label)))

  constructor(
    readonly api: Api,
    readonly keep: Keep,
  ) {}

  get(id: string): PersonModel {
    const there = this.#all.get(id)
    if (there) return there
    const p = new PersonModel(id)
    this.#all.set(id, p)
    void this.#want(id)
    return p
  }

  /** Returns a user after trying to load their name. */
  async named(id: string): Promise<PersonModel> {
    const p = this.get(id)
    if (!p.known) await this.#want(id)
    return p
  }

  /** Resolves a username to the ID of a cached user. */
  nameOf = (name: string): string | undefined => this.#named.get(fold(name))

  /** Fetches users by ID. Older servers ignore `ids` and list all users, in which case this scans the pages. */
  async #name(ids: Set<string>): Promise<void> {
    let after: string | undefined
    for (let n = 0; n < pagesMax && ids.size > 0; n++) {
      const query = { ids: [...ids].join(','), limit: pageSize, after }
      const got = await this.api.get<{ users: WireUser[]; next?: string }>('/api/v1/users', query)
      const asked = got.users.filter((u) => ids.delete(u.id))
      this.learn(asked)
      after = got.next
      if (asked.length === got.users.length || !after) return
    }
  }

  /** Returns the cached users with a word in their name that starts with the text, best match first. */
  find(text: string, limit: number, among: Iterable<PersonModel> = this.#all.values()): PersonModel[] {
    const want = fold(text)
    const rank = (p: PersonModel) => {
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

  learn(users: readonly WireUser[], store = true): PersonModel[] {
    const out = users.map((u) => {
      let p = this.#all.get(u.id)
      if (!p) this.#all.set(u.id, (p = new PersonModel(u.id)))
      this.#shown.get(fold(p.displayName))?.delete(p.id)
      p.name = u.name
      p.displayName = u.display_name
      p.inactive = u.inactive ?? false
      p.known = true
      this.#named.set(fold(u.name), u.id)
      const key = fold(u.display_name)
      const same = this.#shown.get(key) ?? new Set()
      this.#shown.set(key, same.add(u.id))
      return p
    })
    for (const p of out) {
      for (const id of this.#shown.get(fold(p.displayName)) ?? []) this.#label(id)
      this.#label(this.#shown.size ? [...(this.#shown.get(fold(p.name)) ?? [])][0] : undefined)
    }
    if (store && users.length) void this.keep.change([], () => ({ put: users.map((u) => ['people', u]) }))
    return out
  }

  /** Sets a user's label to the display name, adding the username if the display name is ambiguous. */
  #label(id: string | undefined): void {
    const p = id && this.#all.get(id)
    if (!p) return
    const key = fold(p.displayName)
    const other = this.#named.get(key)
    const shared = (this.#shown.get(key)?.size ?? 0) > 1 || (other !== undefined && other !== p.id)
    if (!p.displayName) p.label = p.name
    else p.label = shared && key !== fold(p.name) ? `${p.displayName} (${p.name})` : p.displayName
  }

  presence(status: Presence, id?: string): void {
    if (id) this.get(id).presence = status
    else for (const p of this.#all.values()) p.presence = status
    if (id) this.#there.delete(id)
    else this.#there.clear()
    if (id && status === 'online') this.#there.add(id)
    // Presence events arrive in bursts, so batch the update.
    this.#told ??= setTimeout(() => {
      this.#told = undefined
      this.#online = [...this.#there].slice(0, onlineMax).map((id) => this.get(id))
    }, togetherMs)
  }

  /** Retries the users whose names failed to load. */
  retry(): void {
    for (const p of this.#all.values()) if (!p.known) void this.#want(p.id)
  }

  #want(id: string): Promise<void> {
    this.#wanted.add(id)
    this.#next ??= pause(togetherMs).then(() => this.#load())
    return this.#next
  }

  async #load(): Promise<void> {
    this.#next = undefined
    const ids = [...this.#wanted]
    this.#wanted.clear()
    const kept = await Promise.all(ids.map((id) => this.keep.get<WireUser>('people', id)))
    this.learn(
      kept.filter((u) => u !== undefined),
      false,
    )
    // Names can change, so also refetch stored users once per page load.
    for (let i = 0; i < ids.length; i += idsMax) {
      const part = ids.slice(i, i + idsMax)
      try {
        await this.#name(new Set(part))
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
