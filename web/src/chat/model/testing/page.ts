import { vi } from 'vitest'
import { AppModel } from '../app.svelte'
import { MemoryStore, tables, type Store } from '../store'
import type { Tabs } from '../tabs'
import type { WorkspaceModel } from '../workspace.svelte'
import type { Server } from './server'

/** A fake browser. Its storage outlives its pages, and its tabs can message each other. */
export class Browser {
  readonly stores = new Map<string, Store>()
  readonly #tabs = new Set<{ name: string; listener: (message: string) => void }>()
  readonly #locks = new Map<string, Promise<void>>()
  readonly pages: AppModel[] = []

  constructor(
    readonly server: Server,
    readonly origin?: string,
  ) {}

  /** Opens a page and advances time so that its first workspace loads. */
  async open(): Promise<AppModel> {
    const app = new AppModel({
      transport: this.server.transport(this.origin),
      store: async (name) => {
        const store = this.stores.get(name) ?? new MemoryStore()
        this.stores.set(name, store)
        return store
      },
      deleteStore: async (name) => void this.stores.delete(name),
      tabs: (name, listener) => this.#tab(name, listener),
    })
    this.pages.push(app)
    void app.start()
    await advance(50)
    return app
  }

  #tab(name: string, listener: (message: string) => void): Tabs {
    const tab = { name, listener }
    this.#tabs.add(tab)
    return {
      broadcast: (message) => {
        for (const t of this.#tabs) if (t !== tab && t.name === name) setTimeout(() => t.listener(message), 1)
      },
      lock: async (work, key = '') => {
        const turn = (this.#locks.get(name + key) ?? Promise.resolve()).then(work)
        this.#locks.set(
          name + key,
          turn.catch(() => undefined),
        )
        await turn
      },
      close: () => this.#tabs.delete(tab),
    }
  }

  /** Returns the contents of all databases as JSON. */
  async stored(): Promise<string> {
    return JSON.stringify(await Promise.all([...this.stores.values()].flatMap((s) => tables.map((t) => s.all(t)))))
  }

  close(): void {
    for (const p of this.pages) p.close()
  }
}

/** Advances the fake clock and runs the timers that are due. */
export async function advance(ms: number): Promise<void> {
  await vi.advanceTimersByTimeAsync(ms)
}

export function first(app: AppModel): WorkspaceModel {
  const w = app.workspaces[0]
  if (!w) throw new Error('the app has no signed-in workspace')
  return w
}
