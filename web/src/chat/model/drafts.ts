import { SvelteMap } from 'svelte/reactivity'

const saveDelayMs = 250

/**
 * Stores message drafts. It uses localStorage because writes complete before the page unloads and other tabs are
 * notified of them.
 */
export class Drafts {
  #texts = new SvelteMap<string, string>()
  #dirty = new Set<string>()
  #timer?: ReturnType<typeof setTimeout>

  /** `onChange` is called when another tab or device edits a draft. */
  constructor(
    readonly prefix: string,
    readonly onChange: (timelineId: string, text: string) => void,
  ) {
    for (const timelineId of keysWith(prefix)) this.#texts.set(timelineId, read(prefix + timelineId))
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
    this.onChange(timelineId, text)
  }

  /** Reads a draft that another tab may have changed, unless this tab has an unsaved change. */
  refresh(timelineId: string): void {
    const text = read(this.prefix + timelineId)
    if (this.#dirty.has(timelineId) || text === this.get(timelineId)) return
    if (text) this.#texts.set(timelineId, text)
    else this.#texts.delete(timelineId)
    this.onChange(timelineId, text)
  }

  save = (): void => {
    clearTimeout(this.#timer)
    this.#timer = undefined
    for (const timelineId of this.#dirty) {
      const text = this.#texts.get(timelineId)
      try {
        if (text) localStorage.setItem(this.prefix + timelineId, text)
        else localStorage.removeItem(this.prefix + timelineId)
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

/** Returns the rest of each localStorage key that starts with a prefix. */
export function keysWith(prefix: string): string[] {
  try {
    return Object.keys(localStorage).flatMap((key) => (key.startsWith(prefix) ? key.slice(prefix.length) : []))
  } catch {
    return []
  }
}

function read(key: string): string {
  try {
    return localStorage.getItem(key) ?? ''
  } catch {
    return ''
  }
}
