import { call, client, Refused } from '../api/client'
import type { LookAtLinkResponse, Operator } from '../api/types'

export type Scope = 'read' | 'place' | 'move' | 'issue' | 'all'

const againMs = 1500

const isAway = (e: unknown) => e instanceof Refused && e.away

/** Reports whether a failed request had no effect, so that it is safe to retry even if it is not idempotent. */
const isUndone = (e: unknown) => e instanceof Refused && e.kind === 'unavailable'

/** The signed-in operator and their permissions. */
class Session {
  state = $state<'looking' | 'out' | 'in'>('looking')
  operator = $state.raw<Operator>({})
  ends = $state(0)
  /** The sign-in link that opened this page. It is cleared once redeemed. */
  link = $state.raw<{ secret: string; is?: LookAtLinkResponse; trouble?: string }>()
  trouble = $state('')

  may = (scope: Scope) => {
    const has = this.operator.scopes ?? []
    return has.includes('all') || has.includes(scope)
  }

  /**
   * Loads the session and any sign-in link. It removes the link's secret from the URL so that copying the URL cannot
   * leak it.
   */
  begin = async () => {
    const secret = new URLSearchParams(location.hash.slice(1)).get('in')
    if (secret) {
      history.replaceState(null, '', location.pathname)
      this.link = { secret }
      void this.#lookAtLink(secret)
    }
    await this.look()
  }

  async #lookAtLink(secret: string) {
    try {
      const is = await this.#patiently(() => call('LookAtLink', { secret }))
      this.link = { secret, is }
    } catch (e) {
      this.link = { secret, trouble: (e as Error).message }
    }
  }

  /** Fetches the current session, falling back to a stale read if the control plane has no leader. */
  look = () => (this.#looking ??= this.#look().finally(() => (this.#looking = undefined)))
  #looking: Promise<void> | undefined

  async #look() {
    try {
      const is = await this.#patiently(() =>
        call('GetSession', {}).catch((e: unknown) => {
          if (!isAway(e)) throw e
          return call('GetSession', {}, { stale: true })
        }),
      )
      this.#take(is)
    } catch {
      this.state = 'out'
    }
  }

  /**
   * Retries a request while the control plane is unavailable. An outage does not mean that a link or session is
   * invalid.
   */
  async #patiently<T>(ask: () => Promise<T>, again = isAway): Promise<T> {
    for (;;) {
      try {
        const answer = await ask()
        this.trouble = ''
        return answer
      } catch (e) {
        this.trouble = again(e) ? (e as Error).message : ''
        if (!this.trouble) throw e
      }
      await new Promise((resolve) => setTimeout(resolve, againMs))
    }
  }

  #take(is: { operator?: Operator; expiresUs?: string }) {
    this.operator = is.operator ?? {}
    this.ends = Number(is.expiresUs ?? 0) / 1000
    this.state = 'in'
  }

  signIn = async () => {
    const link = this.link
    if (!link) return
    try {
      this.#take(await this.#patiently(() => call('SignIn', { secret: link.secret }), isUndone))
      this.link = undefined
    } catch (e) {
      const trouble = (e as Error).message
      this.link = isAway(e) ? { ...link, trouble } : { secret: link.secret, trouble }
    }
  }

  signOut = async () => {
    await call('SignOut', {})
    this.state = 'out'
  }

  /** Renews the failover key, which requires a valid session. Rechecks the session if authentication fails. */
  keep = async () => {
    try {
      await client.prepare()
    } catch (e) {
      if (e instanceof Refused && e.kind === 'unauthentic') await this.look()
    }
  }
}

export const session = new Session()
