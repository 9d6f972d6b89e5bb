import { untrack } from 'svelte'

interface Request<V> {
  key: string
  value: V
  done: Promise<void>
}

/** The values that the user has set but the server has not confirmed. Readers show them instead of the server's. */
export class Optimistic<V> {
  #requests = $state.raw<readonly Request<V>[]>([])

  /** The unconfirmed values, oldest first. */
  get all(): readonly { key: string; value: V }[] {
    return this.#requests
  }

  get(key: string): V | undefined {
    return this.#requests.findLast((r) => r.key === key)?.value
  }

  /** Shows a value until `send` settles. Requests for one key run in order, so that the last one wins. */
  set(key: string, value: V, send: () => Promise<void>): Promise<void> {
    const earlier = untrack(() => this.#requests)
    const previous = earlier.findLast((r) => r.key === key)?.done ?? Promise.resolve()
    const done: Promise<void> = previous.then(send, send).finally(() => {
      this.#requests = this.#requests.filter((r) => r.done !== done)
    })
    this.#requests = [...earlier, { key, value, done }]
    return done
  }
}
