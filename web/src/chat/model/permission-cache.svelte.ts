import { Journal } from './journal'
import { defaultRules, type Permissions, type Rules } from './permissions'
import type { Workspace } from './types'

/** Mirrors the permissions. Their event can be lost, so the client also reloads them when it connects or opens a channel. */
export class PermissionCache implements Permissions {
  rules = $state.raw(defaultRules)
  readonly #journal = new Journal<Rules>()
  #requestedAt = 0

  constructor(readonly ws: Pick<Workspace, 'api'>) {}

  async load(maxAgeMs = 0): Promise<void> {
    if (Date.now() - this.#requestedAt < maxAgeMs) return
    this.#requestedAt = Date.now()
    const request = () => this.ws.api.get<Rules>('/api/v1/permissions')
    await this.#journal.run(request, (rules, events) => (this.rules = events.at(-1) ?? rules)).catch(() => undefined)
  }

  onEvent(rules: Rules): void {
    this.#journal.record(rules)
    this.rules = rules
  }
}
