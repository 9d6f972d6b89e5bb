import type { CustomEmoji, CustomEmojiTable } from './emoji-types'
import type { StoredFile } from './file-types'
import { emojiPath } from './paths'
import type { HttpClient } from './types'

const namesPerRequest = 100
/** Spreads the requests of all clients after a change. */
const maxRefreshDelayMs = 1_000

interface Deps {
  readonly api: Pick<HttpClient, 'get'>
  upload(file: File, transfer: { id: string; sent: number }, signal: AbortSignal): Promise<StoredFile>
}

interface WirePage {
  emoji: CustomEmoji[]
  next?: string
}

/** A workspace can have thousands of emoji, so this looks up the displayed ones by name, and lists all only on demand. */
export class CustomEmojiModel implements CustomEmojiTable {
  #known = $state.raw<ReadonlyMap<string, CustomEmoji | undefined>>(new Map())
  #all = $state.raw<readonly CustomEmoji[]>()
  /** Incremented when the emoji may have changed, so that their readers request them again. */
  #version = $state(0)
  /** The version for which the list was last requested, and the one for which `#known` has all emoji. */
  #listedVersion = -1
  #completeVersion = -1
  #listing: Promise<void> = Promise.resolve()
  #lookups: Promise<void> = Promise.resolve()
  readonly #requested = new Set<string>()
  #queue: string[] = []

  constructor(readonly ws: Deps) {}

  get(name: string): CustomEmoji | undefined {
    if (this.#version !== this.#completeVersion && !this.#requested.has(name)) {
      this.#requested.add(name)
      if (this.#queue.push(name) % namesPerRequest === 1) this.#lookups = this.#lookups.then(() => this.#lookUp())
    }
    return this.#known.get(name)
  }

  async #lookUp(): Promise<void> {
    const names = this.#queue.splice(0, namesPerRequest)
    try {
      const { emoji } = await this.ws.api.get<WirePage>(emojiPath, { names: names.join() })
      const found = names.map((name) => [name, emoji.find((e) => e.name === name)] as const)
      this.#known = new Map([...this.#known, ...found])
    } catch {
      // They are requested again after a reconnect.
    }
  }

  get all(): readonly CustomEmoji[] | undefined {
    void this.load().catch(() => undefined)
    return this.#all
  }

  load(): Promise<void> {
    const version = this.#version
    if (version === this.#listedVersion) return this.#listing
    this.#listedVersion = version
    const list = async () => {
      if (version < this.#listedVersion) return // a later call will list them
      const all: CustomEmoji[] = []
      let after: string | undefined
      do {
        const page: WirePage = await this.ws.api.get<WirePage>(emojiPath, { after, limit: 1000 }).catch((err) => {
          this.#listedVersion = -1
          throw err
        })
        all.push(...page.emoji)
        after = page.next
      } while (after)
      this.#all = all
      if (version !== this.#version) return
      this.#completeVersion = version
      this.#known = new Map(all.map((e) => [e.name, e]))
    }
    return (this.#listing = this.#listing.then(list, list))
  }

  refresh(): void {
    this.#requested.clear()
    this.#version++
  }

  /** Refreshes after a change by another client, or after a reconnect that may have hidden one. */
  invalidate(): void {
    setTimeout(() => this.refresh(), Math.random() * maxRefreshDelayMs)
  }

  upload(image: File, signal: AbortSignal): Promise<StoredFile> {
    return this.ws.upload(image, { id: '', sent: 0 }, signal)
  }
}
