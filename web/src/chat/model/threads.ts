import type { Store, Row } from './store'

interface ThreadRow {
  /** The seq of the last reply read in this browser. */
  read: number
  /** Whether the user started the thread or replied to it. */
  mine: boolean
}

interface ThreadsRow extends Row {
  threads: [string, ThreadRow][]
}

const threadsMax = 1_000
const saveDelayMs = 300

/**
 * Tracks thread read positions in this browser, because the server counts mentions in threads but not unread replies.
 * An untracked thread counts as fully read.
 */
export class Threads {
  #all = new Map<string, ThreadRow>()
  #timer?: ReturnType<typeof setTimeout>

  constructor(readonly store: Store) {}

  async open(): Promise<void> {
    this.#all = new Map((await this.store.get<ThreadsRow>('about', 'threads'))?.threads)
  }

  /** Returns how many of a thread's `count` replies have been read. */
  read(rootId: string, count: number): number {
    return this.#all.get(rootId)?.read ?? count
  }

  isMine(rootId: string): boolean | undefined {
    return this.#all.get(rootId)?.mine
  }

  /** Records a reply. `own` means that the user wrote the reply, and `mine` that they wrote the thread root. */
  replied(rootId: string, seq: number, own: boolean, mine: boolean): void {
    const was = this.#all.get(rootId)
    const read = was?.read ?? seq - 1
    // Replying marks all earlier replies as read.
    this.#set(rootId, { read: own ? Math.max(read, seq) : read, mine: mine || own || (was?.mine ?? false) })
  }

  /** Advances a thread's read position and reports whether it changed. */
  mark(rootId: string, seq: number): boolean {
    const was = this.#all.get(rootId)
    if (was && was.read >= seq) return false
    this.#set(rootId, { read: seq, mine: was?.mine ?? false })
    return true
  }

  #set(rootId: string, row: ThreadRow): void {
    this.#all.delete(rootId) // reinsert so that the most recently updated thread is evicted last
    this.#all.set(rootId, row)
    if (this.#all.size > threadsMax) this.#all.delete(this.#all.keys().next().value ?? '')
    this.#timer ??= setTimeout(() => void this.save(), saveDelayMs)
  }

  async save(): Promise<void> {
    clearTimeout(this.#timer)
    this.#timer = undefined
    const row: ThreadsRow = { id: 'threads', threads: [...this.#all] }
    await this.store.transact([], () => ({ put: [['about', row]] }))
  }
}
