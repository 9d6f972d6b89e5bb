import { channelPath } from './paths'
import type { HttpClient } from './types'

/** The server's limit on threads per request. */
const rootsMax = 25

/** Loads the participants of threads. Threads that are rendered together share one request per channel. */
export class ParticipantLoader {
  readonly #waiting = new Map<string, { roots: string[]; response: Promise<Record<string, string[]>> }>()

  constructor(readonly ws: { readonly api: HttpClient }) {}

  async load(channelId: string, id: string): Promise<string[]> {
    let batch = this.#waiting.get(channelId)
    if (!batch || batch.roots.length === rootsMax) {
      const roots: string[] = []
      const response = Promise.resolve().then(async () => {
        this.#waiting.delete(channelId)
        const path = `${channelPath(channelId)}/thread_participants`
        return (await this.ws.api.get<{ user_ids: Record<string, string[]> }>(path, { ids: roots.join() })).user_ids
      })
      this.#waiting.set(channelId, (batch = { roots, response }))
    }
    batch.roots.push(id)
    return (await batch.response)[id] ?? []
  }
}
