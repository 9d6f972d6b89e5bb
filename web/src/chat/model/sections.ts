import type { Inbox } from './inbox.svelte'
import type { Section, SectionChange, Sections } from './types'

/** The sections of a sidebar that the user has not changed. */
export const builtInSections: readonly Section[] = ['starred', 'channels', 'directs'].map((id) => ({
  id,
  collapsed: false,
  channel_ids: [],
}))

interface Deps {
  readonly inbox: Pick<Inbox, 'sections' | 'changeSections'>
}

/** The sidebar's sections. The server sends them with the inbox. */
export class SectionsModel implements Sections {
  #queue: Promise<void> = Promise.resolve()

  constructor(readonly ws: Deps) {}

  get all(): readonly Section[] {
    return this.ws.inbox.sections ?? builtInSections
  }

  create(id: string, name: string): Promise<void> {
    return this.#send('PUT', `sections/${id}`, { name })
  }

  change(id: string, change: SectionChange): Promise<void> {
    return this.#send('PATCH', `sections/${id}`, change)
  }

  delete(id: string): Promise<void> {
    return this.#send('DELETE', `sections/${id}`)
  }

  move(channelId: string, section_id: string | undefined): Promise<void> {
    return this.#send(section_id ? 'PUT' : 'DELETE', `channels/${channelId}`, section_id && { section_id })
  }

  star(channelId: string, on: boolean): Promise<void> {
    return on ? this.move(channelId, 'starred') : this.#send('DELETE', `channels/${channelId}?unstar=true`)
  }

  /** Sends the requests in order, so that the user's last change wins. */
  #send(method: string, path: string, body?: unknown): Promise<void> {
    const send = () => this.ws.inbox.changeSections(method, `/api/v1/sidebar/${path}`, body)
    return (this.#queue = this.#queue.then(send, send))
  }
}
