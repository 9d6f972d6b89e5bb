import { createSubscriber } from 'svelte/reactivity'
import { t } from '../t'
import type { Presence, User, UserStatus } from './types'
import type { WireUser } from './wire'

export interface UserState {
  /** Undefined until the user has loaded. */
  profile?: WireUser
  /** Empty until the user has loaded. */
  label: string
  /** True if the lookup failed or returned nothing, as it does when a guest shares no channel with the user. */
  missing?: boolean
  presence: Presence
}

export class UserModel implements User {
  /** Reading this directly does not subscribe to the user's presence. */
  state = $state.raw<UserState>({ label: '', presence: 'unknown' })
  readonly #subscribe: () => void
  #notify?: () => void

  /** `watch` is called when the first component displays the user, and its result when the last one stops. */
  constructor(
    readonly id: string,
    watch: (id: string) => () => void,
  ) {
    this.#subscribe = createSubscriber((notify) => {
      this.#notify = notify
      return watch(id)
    })
  }

  update(change: Partial<UserState>): void {
    this.state = { ...this.state, ...change }
    // Svelte does not track state for the expression that created it, as in `workspace.user(id).label`.
    this.#notify?.()
  }

  get #displayed(): UserState {
    this.#subscribe()
    return this.state
  }

  get label() {
    const { label, missing, profile } = this.#displayed
    if (profile?.erased) return t.erasedUser
    return label || (missing ? t.unknownUser : '')
  }
  get presence() {
    return this.#displayed.presence
  }
  get status(): UserStatus | undefined {
    const { status_text: text = '', status_emoji: emoji = '', status_expires_ts } = this.#displayed.profile ?? {}
    const expires = Date.parse(status_expires_ts ?? '') || 0
    return (text || emoji) && (!expires || expires > Date.now()) ? { text, emoji, expires } : undefined
  }
  get known() {
    return this.state.profile !== undefined
  }
  get name() {
    return this.state.profile?.name ?? this.id
  }
  get displayName() {
    return this.state.profile?.display_name ?? ''
  }
  get title() {
    return this.state.profile?.title ?? ''
  }
  get pronouns() {
    return this.state.profile?.pronouns ?? ''
  }
  get phone() {
    return this.state.profile?.phone ?? ''
  }
  get timeZone() {
    return this.state.profile?.time_zone ?? ''
  }
  get avatar() {
    return this.state.profile?.avatar_file_id ?? ''
  }
  get admin() {
    return this.state.profile?.admin ?? false
  }
  get owner() {
    return this.state.profile?.owner ?? false
  }
  get guest() {
    return this.state.profile?.guest ?? false
  }
  get bot() {
    return this.state.profile?.bot ?? false
  }
  get inactive() {
    return this.state.profile?.inactive ?? false
  }
  get profileVersion() {
    return this.state.profile?.profile_version ?? 0
  }
}
