import { call, client, ApiError } from '../api/client'
import type { LookAtLinkResponse, Operator } from '../api/types'
import { i18n } from '../strings/i18n.svelte'
import { errorText } from './errors'

export type Scope = 'read' | 'place' | 'move' | 'issue' | 'all'

const retryDelayMs = 1500
/** Enough to outlast an election, or to try each control node. */
const signOutAttempts = 6

const isUnavailable = (e: unknown) => e instanceof ApiError && e.unavailable

/** Reports whether a failed request had no effect, so that it is safe to retry even if it is not idempotent. */
const wasNotApplied = (e: unknown) => e instanceof ApiError && e.kind === 'unavailable'

/** The signed-in operator and their permissions. */
class Session {
  state = $state<'loading' | 'out' | 'in'>('loading')
  operator = $state.raw<Operator>({})
  expiresAt = $state(0)
  /** The sign-in link that opened this page. It is cleared once redeemed. */
  link = $state.raw<{ secret: string; info?: LookAtLinkResponse; error?: string }>()
  error = $state('')

  hasScope = (scope: Scope) => {
    const has = this.operator.scopes ?? []
    return has.includes('all') || has.includes(scope)
  }

  /** Loads the session and any sign-in link. */
  start = async () => {
    void this.openLink()
    await this.refresh()
  }

  /** Previews the sign-in link in the URL, if any. It removes the secret so that copying the URL cannot leak it. */
  openLink = async () => {
    const secret = new URLSearchParams(location.hash.slice(1)).get('in')
    if (!secret) return
    history.replaceState(null, '', location.pathname)
    this.link = { secret }
    const result = await this.#withRetry(() => call('LookAtLink', { secret })).then(
      (info) => ({ info }),
      (e: unknown) => ({ error: errorText(e, i18n.t) }),
    )
    if (this.link?.secret === secret) this.link = { secret, ...result }
  }

  /** Fetches the current session, falling back to a stale read if the control plane has no leader. */
  refresh = () => (this.#inFlight ??= this.#load().finally(() => (this.#inFlight = undefined)))
  #inFlight: Promise<void> | undefined

  async #load() {
    try {
      const info = await this.#withRetry(() =>
        call('GetSession', {}).catch((e: unknown) => {
          if (!isUnavailable(e)) throw e
          return call('GetSession', {}, { stale: true })
        }),
      )
      this.#setSession(info)
    } catch {
      this.state = 'out'
    }
  }

  /**
   * Retries a request while the control plane is unavailable. An outage does not mean that a link or session is
   * invalid.
   */
  async #withRetry<T>(request: () => Promise<T>, shouldRetry = isUnavailable): Promise<T> {
    for (;;) {
      try {
        const response = await request()
        this.error = ''
        return response
      } catch (e) {
        this.error = shouldRetry(e) ? errorText(e, i18n.t) : ''
        if (!this.error) throw e
      }
      await new Promise((resolve) => setTimeout(resolve, retryDelayMs))
    }
  }

  #setSession(info: { operator?: Operator; expiresUs?: string }) {
    this.operator = info.operator ?? {}
    this.expiresAt = Number(info.expiresUs ?? 0) / 1000
    this.state = 'in'
  }

  signIn = async () => {
    const link = this.link
    if (!link) return
    client.dropKey() // only the node that served the page can set the cookie
    try {
      this.#setSession(await this.#withRetry(() => call('SignIn', { secret: link.secret }), wasNotApplied))
      this.link = undefined
      client.dropKey() // it may have been renewed for the previous session meanwhile
      void this.renewKey()
    } catch (e) {
      const error = errorText(e, i18n.t)
      this.link = isUnavailable(e) ? { ...link, error } : { secret: link.secret, error }
    }
  }

  /** Ends the session on every node. If that fails, the operator stays signed in, because the session is still valid. */
  signOut = async () => {
    let attempts = 0
    await this.#withRetry(
      () => call('SignOut', {}),
      (e) => isUnavailable(e) && ++attempts < signOutAttempts,
    )
    client.dropKey()
    this.state = 'out'
  }

  /** Renews the failover key, which requires a valid session. Rechecks the session if authentication fails. */
  renewKey = async () => {
    try {
      await client.renewKey()
    } catch (e) {
      if (e instanceof ApiError && e.kind === 'unauthentic') await this.refresh()
    }
  }
}

export const session = new Session()
