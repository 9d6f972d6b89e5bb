import { allPages } from './pages'
import { fold } from './spans'
import type { HttpClient, UserGroup } from './types'

/** Reports whether a mention's ID is that of a user group. */
export const isGroupId = (id: string) => /^G[0-9A-Z]{26}$/.test(id)

export async function listGroups(api: HttpClient): Promise<UserGroup[]> {
  return (await allPages<{ groups: UserGroup[] }>(api, '/api/v1/user_groups')).flatMap((page) => page.groups)
}

/** The workspace's user groups. A guest has only their own. */
export class UserGroups {
  all = $state.raw<readonly UserGroup[]>([])
  /** The IDs of the user's own groups. */
  readonly own = $derived(this.all.filter((g) => g.is_member).map((g) => g.id))
  readonly #byKey = $derived(new Map(this.all.flatMap((g) => [[g.id, g] as const, [g.handle, g] as const])))
  #requestedAt = 0
  #latest = Promise.resolve()

  constructor(
    readonly api: HttpClient,
    readonly onchange: () => void,
  ) {}

  /** Returns the group with an ID or a handle. */
  get(key: string): UserGroup | undefined {
    return this.#byKey.get(key) ?? this.#byKey.get(fold(key))
  }

  /** Loads the list, unless it was requested within `maxAgeMs`. A failure keeps the previous list. */
  load(maxAgeMs = 0): Promise<void> {
    if (Date.now() - this.#requestedAt < maxAgeMs) return this.#latest
    this.#requestedAt = Date.now()
    return (this.#latest = this.#latest.then(async () => {
      const all = await listGroups(this.api).catch(() => this.all)
      if (JSON.stringify(all) === JSON.stringify(this.all)) return
      this.all = all
      this.onchange()
    }))
  }
}
