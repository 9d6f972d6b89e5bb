import { t } from '../t'
import type { Queue, QueuedMessage } from './queue'
import type { Tabs } from './tabs'
import { AttachmentsModel, type Uploads } from './uploads.svelte'

interface Deps {
  readonly tabs: Pick<Tabs, 'lock'>
  readonly uploads: Uploads
}

type Change = (id: string, change: (row: QueuedMessage) => QueuedMessage) => Promise<void>

interface Owned {
  readonly files: AttachmentsModel
  /** Whether the queue has shown the message as failed, so that the user can have asked for a retry since. */
  failed: boolean
  release(): void
}

/**
 * Runs the uploads of queued messages. Only the tab in which the user picked the files can read them, so it holds a
 * lock for each message. A tab that gets the lock after it reports the uploads as interrupted.
 */
export class QueuedUploads {
  readonly #owned = new Map<string, Owned>()
  /** The messages whose lock this tab holds or waits for. */
  readonly #locking = new Set<string>()
  #stopped = false

  constructor(
    readonly ws: Deps,
    readonly queue: Pick<Queue, 'all'>,
    readonly change: Change,
  ) {}

  /** Returns the files of a message, if this tab uploads them. */
  of(id: string): AttachmentsModel | undefined {
    return this.#owned.get(id)?.files
  }

  /** Continues a draft's uploads for the message that it has become. */
  add(id: string, files: AttachmentsModel): void {
    const released = this.#own(id, files)
    void this.#lock(id, () => released)
  }

  /** Applies the retries and removals in the queue, and waits for the uploads of other tabs. */
  follow(rows: readonly QueuedMessage[]): void {
    for (const [id, owned] of this.#owned) {
      const row = rows.find((r) => r.id === id)
      const retries = owned.failed && !row?.problem
      owned.failed = !!row?.problem
      if (!row) {
        owned.release()
        for (const upload of owned.files.items) upload.remove()
      } else if (retries) owned.files.retry()
    }
    for (const { id, uploads } of rows)
      if (uploads && !this.#locking.has(id)) void this.#lock(id, () => this.#takeOver(id))
  }

  async #lock(id: string, work: () => Promise<void>): Promise<void> {
    this.#locking.add(id)
    await this.ws.tabs.lock(work, id)
    this.#locking.delete(id)
  }

  async #takeOver(id: string): Promise<void> {
    const saved = (await this.queue.all()).find((r) => r.id === id)?.uploads
    if (!saved || this.#stopped) return
    const released = this.#own(id, new AttachmentsModel(this.ws.uploads, saved))
    await this.#save(id)
    await released
  }

  #own(id: string, files: AttachmentsModel): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<undefined>()
    const release = () => {
      this.#owned.delete(id)
      resolve(undefined)
    }
    this.#owned.set(id, { files, failed: false, release })
    files.onChange = () => void this.#save(id)
    return promise
  }

  /** Records the state of the uploads in the message. It is sent once they are complete. */
  async #save(id: string): Promise<void> {
    const owned = this.#owned.get(id)
    if (!owned) return
    const { saved, stored, stopped } = owned.files
    if (stopped || !stored) {
      const problem = stopped ? t.uploadIncomplete : undefined
      return this.change(id, (row) => ({ ...row, uploads: saved, problem }))
    }
    this.#owned.delete(id)
    await this.change(id, (row) => ({ ...row, uploads: undefined, files: stored, problem: undefined }))
    owned.release()
  }

  stop(): void {
    this.#stopped = true
    for (const { files, release } of this.#owned.values()) {
      release()
      for (const upload of files.items) upload.abort()
    }
  }
}
