import { deleteDB, openDB, type IDBPDatabase } from 'idb'

/** The IndexedDB object stores of a workspace. Rows are keyed by `id`. */
export const tables = ['about', 'channels', 'tails', 'people', 'outbox'] as const
export type Table = (typeof tables)[number]

export interface Row {
  id: string
}

/** The writes of a transaction: rows to put and keys to delete. */
export interface Writes {
  put?: readonly [Table, Row][]
  drop?: readonly [Table, string][]
}

/** A workspace's local database. Everything except unsent messages is a cache of server data. */
export interface Store {
  get<T extends Row>(table: Table, id: string): Promise<T | undefined>
  all<T extends Row>(table: Table): Promise<T[]>
  /** Reads and writes rows in one transaction, isolated from other tabs. */
  transact(reads: readonly [Table, string][], write: (rows: (Row | undefined)[]) => Writes): Promise<void>
  close(): void
}

const version = 1

/** Opens the named database. Falls back to memory if IndexedDB is unavailable, as in some private windows. */
export async function openStore(name: string): Promise<Store> {
  try {
    const db = await openDB(name, version, {
      upgrade(db) {
        for (const t of tables) if (!db.objectStoreNames.contains(t)) db.createObjectStore(t, { keyPath: 'id' })
      },
      // Close the database when another tab needs to delete it (sign-out) or upgrade it.
      blocking: (_now, _next, event) => (event.target as IDBDatabase | null)?.close(),
    })
    return new IndexedDbStore(db)
  } catch {
    return new MemoryStore()
  }
}

export async function deleteStore(name: string): Promise<void> {
  await deleteDB(name).catch(() => undefined) // without IndexedDB there is nothing to delete
}

class IndexedDbStore implements Store {
  constructor(readonly db: IDBPDatabase) {}

  async get<T extends Row>(table: Table, id: string) {
    return (await this.db.get(table, id)) as T | undefined
  }

  async all<T extends Row>(table: Table) {
    return (await this.db.getAll(table)) as T[]
  }

  async transact(reads: readonly [Table, string][], write: (rows: (Row | undefined)[]) => Writes) {
    // Relaxed durability is enough: data lost in an OS crash can be refetched or was never shown as sent.
    const tx = this.db.transaction(tables, 'readwrite', { durability: 'relaxed' })
    const rows = await Promise.all(reads.map(([t, id]) => tx.objectStore(t).get(id) as Promise<Row | undefined>))
    const w = write(rows)
    for (const [t, row] of w.put ?? []) void tx.objectStore(t).put(row)
    for (const [t, id] of w.drop ?? []) void tx.objectStore(t).delete(id)
    await tx.done
  }

  close() {
    this.db.close()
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
    for (const [t, row] of w.put ?? []) this.#tables.get(t)?.set(row.id, structuredClone(row))
    for (const [t, id] of w.drop ?? []) this.#tables.get(t)?.delete(id)
  }

  close() {}
}
