import type { StoredFile } from './file-types'
import type { Row, Store, Table } from './store'
import type { SavedUpload } from './uploads.svelte'

/** A queued message. Its ID is both its sort key and its idempotency key. */
export interface QueuedMessage extends Row {
  channel: string
  root: string
  text: string
  broadcast?: boolean
  files?: readonly StoredFile[]
  /** The files in place of `files`, until all are uploaded. */
  uploads?: readonly SavedUpload[]
  time: number
  /** The time of the first send attempt. Retries are safe only while the server retains the idempotency key. */
  tried?: number
  /** True once channel names in the text have been resolved. Every attempt must send the same text. */
  linked?: boolean
  problem?: string
}

/** The outbox's storage. While the database fails, it keeps changes in memory, so that messages are still sent. */
export class Queue {
  /** The last known contents, including unsaved changes. */
  #rows = new Map<string, QueuedMessage>()
  /** The changes that the database does not have yet. Undefined is a removal. */
  #unsaved = new Map<string, QueuedMessage | undefined>()
  #saving?: Promise<void>

  constructor(readonly store: Store) {}

  /** Returns the queue in send order, including messages from other tabs. */
  async all(): Promise<QueuedMessage[]> {
    if (this.#unsaved.size > 0) await (this.#saving ?? this.#save())
    const stored = await this.store.all<QueuedMessage>('outbox').catch(() => undefined)
    if (stored) this.#rows = new Map(stored.map((r) => [r.id, r]))
    for (const [id, row] of this.#unsaved) this.#remember(id, row)
    return [...this.#rows.values()].sort((a, b) => (a.id < b.id ? -1 : 1))
  }

  /** Stores a message, or removes it if `row` is undefined. */
  set(id: string, row: QueuedMessage | undefined): Promise<void> {
    this.#remember(id, row)
    this.#unsaved.set(id, row)
    return this.#save()
  }

  /** Changes a message atomically. Returns the result, or undefined if the message has left the queue. */
  async update(id: string, change: (row: QueuedMessage) => QueuedMessage): Promise<QueuedMessage | undefined> {
    let row: QueuedMessage | undefined
    if (!this.#unsaved.has(id)) {
      try {
        await this.store.transact([['outbox', id]], ([stored]) => {
          row = stored && change(stored as QueuedMessage)
          return { put: row && [['outbox', row]] }
        })
        this.#remember(id, row)
        return row
      } catch {
        // Change the copy in memory instead.
      }
    }
    const known = this.#rows.get(id)
    row = known && change(known)
    await this.set(id, row)
    return row
  }

  #remember(id: string, row: QueuedMessage | undefined): void {
    if (row) this.#rows.set(id, row)
    else this.#rows.delete(id)
  }

  #save(): Promise<void> {
    const changes = [...this.#unsaved]
    const put = changes.flatMap(([, row]): [Table, Row][] => (row ? [['outbox', row]] : []))
    const drop = changes.flatMap(([id, row]): [Table, string][] => (row ? [] : [['outbox', id]]))
    return (this.#saving = this.store
      .transact([], () => ({ put, drop }))
      .then(() => {
        for (const [id, row] of changes) if (this.#unsaved.get(id) === row) this.#unsaved.delete(id)
      })
      .catch(() => undefined) // retried by the next call
      .finally(() => (this.#saving = undefined)))
  }
}
