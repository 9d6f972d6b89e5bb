import type { Stream } from './stream'
import type { Workspace } from './types'
import type { UserCache } from './users.svelte'
import type { WirePresence } from './wire'

/** The server's limit on the size of a subscription. */
const usersMax = 500
/** Changes within this time share one frame, so that scrolling does not flood the socket. */
const batchMs = 250

interface Deps extends Pick<Workspace, 'me'> {
  readonly stream: Pick<Stream, 'send'>
  readonly userCache: Pick<UserCache, 'get' | 'presence' | 'refresh'>
}

/** Keeps the socket subscribed to the presence of the signed-in user and of the users on screen. */
export class PresenceSubscription {
  readonly #displayed = new Set<string>()
  #subscribed = new Set<string>()
  #timer?: ReturnType<typeof setTimeout>

  constructor(readonly ws: Deps) {}

  /** Adds a user to the subscription, and returns a function that removes them. */
  watch = (id: string): (() => void) => {
    this.#displayed.add(id)
    this.#schedule()
    return () => {
      this.#displayed.delete(id)
      this.#schedule()
    }
  }

  #schedule(): void {
    this.#timer ??= setTimeout(() => this.#send(false), batchMs)
  }

  /** Subscribes on a new socket. */
  resend(): void {
    this.#send(true)
  }

  #send(always: boolean): void {
    this.stop()
    const ids = new Set([this.ws.me.id, ...[...this.#displayed].slice(1 - usersMax)])
    const removed = [...this.#subscribed].filter((id) => !ids.has(id))
    if (!always && removed.length === 0 && ids.size === this.#subscribed.size) return
    for (const id of removed) this.ws.userCache.presence('unknown', id)
    this.#subscribed = ids
    this.ws.stream.send({ type: 'presence_subscribe', user_ids: [...ids] })
  }

  apply(entries: readonly WirePresence[]): void {
    const { userCache } = this.ws
    for (const e of entries) {
      userCache.presence(e.status, e.user_id)
      if ((e.profile_version ?? 0) > userCache.get(e.user_id).profileVersion) void userCache.refresh(e.user_id)
    }
  }

  stop(): void {
    clearTimeout(this.#timer)
    this.#timer = undefined
  }
}
