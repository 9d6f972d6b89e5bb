import { defaultRules, type Permissions, type Rules } from './permissions'
import type { Workspace } from './types'

/** No event reports a change of permissions, so the client reloads them when it connects or opens a channel. */
export class PermissionCache implements Permissions {
  rules = $state.raw(defaultRules)
  #requestedAt = 0

  constructor(readonly ws: Pick<Workspace, 'api'>) {}

  async load(maxAgeMs = 0): Promise<void> {
    if (Date.now() - this.#requestedAt < maxAgeMs) return
    this.#requestedAt = Date.now()
    this.rules = await this.ws.api.get<Rules>('/api/v1/permissions').catch(() => this.rules)
  }
}
