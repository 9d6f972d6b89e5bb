import { deleteDB, openDB, type IDBPDatabase } from 'idb'

/** The IndexedDB object stores of a workspace. Rows are keyed by `id`. */
export const tables = ['about', 'channels', 'tails', 'people', 'outbox'] as const
export type Table = (typeof tables)[number]

export interface Row {
  id: string
}

/** The writes of a transaction: rows to put and keys to delete. Deletions are applied first. */
export interface Writes {
  put?: readonly [Table, Row][]
  drop?: readonly [Table, string][]
  /** Deletes all rows whose keys start with a prefix. */
  dropPrefix?: readonly [Table, string][]
}

/** A workspace's local database. Everything except unsent messages is a cache of server data. */
export interface Store {
  get<T extends Row>(table: Table, id: string): Promise<T | undefined>
  all<T extends Row>(table: Table): Promise<T[]>
  /** Reads and writes rows in one transaction, isolated from other tabs. A retry calls `write` again. */
  transact(reads: readonly [Table, string][], write: (rows: (Row | undefined)[]) => Writes): Promise<void>
  close(): void
}

/**
 * Raise the version when cached messages from earlier clients can no longer be trusted. Version 1 advanced its cursors
 * past edits and deletions without applying them. Version 2 kept the file names of deleted messages, and would send a
 * queued message without its files. Version 3 kept the rich content of edited and deleted messages. An upgrade
 * clears the cached messages and keeps the outbox.
 */
const version = 4
/** Some browsers never answer a request after their storage process has exited. */
const timeoutMs = 5_000

/** Opens the named database. Falls back to memory if IndexedDB is unavailable, as in some private windows. */
export async function openStore(name: string): Promise<Store> {
  const store = new IndexedDbStore(name)
  try {
    await withTimeout(store.connect())
  } catch (err) {
    // A slow open, such as an upgrade that waits for a suspended tab, can still succeed.
    if (!(err instanceof StoreTimeout)) return new MemoryStore()
  }
  return store
}

export async function deleteStore(name: string): Promise<void> {
  await deleteDB(name).catch(() => undefined) // without IndexedDB there is nothing to delete
}

class StoreTimeout extends Error {}

function withTimeout<R>(work: Promise<R>): Promise<R> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new StoreTimeout('the local database did not respond')), timeoutMs)
    void work.then(resolve, reject).finally(() => clearTimeout(timer))
  })
}

/** A store that reopens its database if the browser closes it, as Safari does in background tabs. */
class IndexedDbStore implements Store {
  #db?: Promise<IDBPDatabase>
  #closed = false
  /** True from a timeout until the database opens again. Requests fail immediately in the meantime. */
  #unresponsive = false

  constructor(readonly name: string) {}

  connect(): Promise<IDBPDatabase> {
    return (this.#db ??= openDB(this.name, version, {
      upgrade(db) {
        for (const t of ['about', 'tails']) if (db.objectStoreNames.contains(t)) db.deleteObjectStore(t)
        for (const t of tables) if (!db.objectStoreNames.contains(t)) db.createObjectStore(t, { keyPath: 'id' })
      },
      // Close the database permanently when another tab needs to delete it (sign-out) or upgrade it.
      blocking: () => this.close(),
    }).finally(() => (this.#unresponsive = false)))
  }

  #disconnect(): void {
    void this.#db?.then((db) => db.close()).catch(() => undefined)
    this.#db = undefined
  }

  /** Runs a request, and retries it once on a new connection. */
  async #run<R>(request: (db: IDBPDatabase) => Promise<R>, retry = true): Promise<R> {
    if (this.#closed) throw new Error('the local database is closed')
    const db = this.connect()
    if (this.#unresponsive) {
      void db.catch(() => undefined)
      throw new StoreTimeout('the local database is not responding')
    }
    try {
      return await withTimeout(db.then(request))
    } catch (err) {
      if (this.#db === db) {
        this.#disconnect()
        this.#unresponsive = err instanceof StoreTimeout
      }
      if (!retry) throw err
      return this.#run(request, false)
    }
  }

  get<T extends Row>(table: Table, id: string) {
    return this.#run((db) => db.get(table, id) as Promise<T | undefined>)
  }

  all<T extends Row>(table: Table) {
    return this.#run((db) => db.getAll(table) as Promise<T[]>)
  }

  transact(reads: readonly [Table, string][], write: (rows: (Row | undefined)[]) => Writes) {
    return this.#run(async (db) => {
      // Relaxed durability is enough: data lost in an OS crash can be refetched or was never shown as sent.
      const tx = db.transaction(tables, 'readwrite', { durability: 'relaxed' })
      const apply = async () => {
        const rows = await Promise.all(reads.map(([t, id]) => tx.objectStore(t).get(id) as Promise<Row | undefined>))
        const { drop = [], dropPrefix = [], put = [] } = write(rows)
        await Promise.all([
          ...drop.map(([t, id]) => tx.objectStore(t).delete(id)),
          ...dropPrefix.map(([t, prefix]) => tx.objectStore(t).delete(IDBKeyRange.bound(prefix, `${prefix}\uffff`))),
          ...put.map(([t, row]) => tx.objectStore(t).put(row)),
        ])
      }
      await Promise.all([apply(), tx.done])
    })
  }

  close() {
    this.#closed = true
    this.#disconnect()
  }
}

export class MemoryStore implements Store {
  #tables = new Map<Table, Map<string, Row>>(tables.map((t) => [t, new Map()]))

  async get<T extends Row>(table: Table, id: string) {
    const row = this.#tables.get(table)?.get(id)
    return row && (structuredClone(row) as T)
  }

  async all<T extends Row>(table: Table) {
    return [...(this.#tables.get(table)?.values() ?? [])].map((r) => structuredClone(r) as T)
  }

  async transact(reads: readonly [Table, string][], write: (rows: (Row | undefined)[]) => Writes) {
    const w = write(reads.map(([t, id]) => structuredClone(this.#tables.get(t)?.get(id))))
    for (const [t, id] of w.drop ?? []) this.#tables.get(t)?.delete(id)
    for (const [t, prefix] of w.dropPrefix ?? []) {
      const rows = this.#tables.get(t)
      for (const id of rows?.keys() ?? []) if (id.startsWith(prefix)) rows?.delete(id)
    }
    for (const [t, row] of w.put ?? []) this.#tables.get(t)?.set(row.id, structuredClone(row))
  }

  close() {}
}
