import { vi } from 'vitest'
import { AppModel } from '../app.svelte'
import { Memory, type Keep } from '../keep'
import type { Tabs, WorkspaceModel } from '../workspace.svelte'
import type { Server } from './server'

/** A fake browser. Its storage outlives its pages, and its tabs can message each other. */
export class Browser {
  readonly keeps = new Map<string, Keep>()
  readonly #tabs = new Set<{ name: string; hear: (word: string) => void }>()
  readonly #locks = new Map<string, Promise<void>>()
  readonly pages: AppModel[] = []

  constructor(
    readonly server: Server,
    readonly origin?: string,
  ) {}

  /** Opens a page and advances time so that its first workspace loads. */
  async open(): Promise<AppModel> {
    const app = new AppModel({
      ground: this.server.ground(this.origin),
      keep: async (name) => {
        const keep = this.keeps.get(name) ?? new Memory()
        this.keeps.set(name, keep)
        return keep
      },
      drop: async (name) => void this.keeps.delete(name),
      tabs: (name, hear) => this.#tab(name, hear),
    })
    this.pages.push(app)
    void app.start()
    await pass(50)
    return app
  }

  #tab(name: string, hear: (word: string) => void): Tabs {
    const tab = { name, hear }
    this.#tabs.add(tab)
    return {
      say: (word) => {
        for (const t of this.#tabs) if (t !== tab && t.name === name) setTimeout(() => t.hear(word), 1)
      },
      lock: async (work) => {
        const turn = (this.#locks.get(name) ?? Promise.resolve()).then(work)
        this.#locks.set(
          name,
          turn.catch(() => undefined),
        )
        await turn
      },
      close: () => this.#tabs.delete(tab),
    }
  }

  close(): void {
    for (const p of this.pages) p.close()
  }
}

/** Advances the fake clock and runs the timers that are due. */
export async function pass(ms: number): Promise<void> {
  await vi.advanceTimersByTimeAsync(ms)
}

export function first(app: AppModel): WorkspaceModel {
  const w = app.workspaces[0]
  if (!w) throw new Error('the app has no signed-in workspace')
  return w
}
