import { SvelteMap } from 'svelte/reactivity'

const saveDelayMs = 250

type Area = 'localStorage' | 'sessionStorage'

/**
 * Stores message drafts. It uses Web Storage because writes complete before the page unloads. Other tabs are notified
 * of those in localStorage.
 */
export class Drafts {
  #texts = new SvelteMap<string, string>()
  #dirty = new Set<string>()
  #timer?: ReturnType<typeof setTimeout>

  /** `onChange` is called when another tab or device edits a draft. */
  constructor(
    readonly prefix: string,
    readonly onChange?: (timelineId: string, text: string) => void,
    readonly area: Area = 'localStorage',
  ) {
    for (const timelineId of keysWith(prefix, area)) this.#texts.set(timelineId, read(prefix + timelineId, area))
    globalThis.addEventListener?.('storage', this.#onStorage)
    globalThis.addEventListener?.('pagehide', this.save)
    globalThis.document?.addEventListener('visibilitychange', this.save)
  }

  get timelineIds(): string[] {
    return [...this.#texts.keys()]
  }

  get(timelineId: string): string {
    return this.#texts.get(timelineId) ?? ''
  }

  set(timelineId: string, text: string): void {
    if (text) this.#texts.set(timelineId, text)
    else this.#texts.delete(timelineId)
    this.#dirty.add(timelineId)
    this.#timer ??= setTimeout(this.save, saveDelayMs)
  }

  /** Stores a text from another device. */
  replace(timelineId: string, text: string): void {
    this.set(timelineId, text)
    this.save()
    this.onChange?.(timelineId, text)
  }

  /** Reads a draft that another tab may have changed, unless this tab has an unsaved change. */
  refresh(timelineId: string): void {
    const text = read(this.prefix + timelineId, this.area)
    if (this.#dirty.has(timelineId) || text === this.get(timelineId)) return
    if (text) this.#texts.set(timelineId, text)
    else this.#texts.delete(timelineId)
    this.onChange?.(timelineId, text)
  }

  save = (): void => {
    clearTimeout(this.#timer)
    this.#timer = undefined
    for (const timelineId of this.#dirty) {
      const text = this.#texts.get(timelineId)
      try {
        if (text) globalThis[this.area].setItem(this.prefix + timelineId, text)
        else globalThis[this.area].removeItem(this.prefix + timelineId)
        this.#dirty.delete(timelineId)
      } catch {
        // Storage is full or blocked, so the draft stays in memory only.
      }
    }
  }

  #onStorage = (e: StorageEvent): void => {
    if (e.key?.startsWith(this.prefix)) this.refresh(e.key.slice(this.prefix.length))
  }

  close(): void {
    this.save()
    globalThis.removeEventListener?.('storage', this.#onStorage)
    globalThis.removeEventListener?.('pagehide', this.save)
    globalThis.document?.removeEventListener('visibilitychange', this.save)
  }

  clear(): void {
    for (const timelineId of this.timelineIds) this.set(timelineId, '')
    this.close()
  }
}

/** Returns the rest of each stored key that starts with a prefix. */
export function keysWith(prefix: string, area: Area = 'localStorage'): string[] {
  try {
    return Object.keys(globalThis[area]).flatMap((key) => (key.startsWith(prefix) ? key.slice(prefix.length) : []))
  } catch {
    return []
  }
}

function read(key: string, area: Area): string {
  try {
    return globalThis[area].getItem(key) ?? ''
  } catch {
    return ''
  }
}
