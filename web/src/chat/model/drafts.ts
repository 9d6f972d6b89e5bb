const saveDelayMs = 250

/**
 * Stores message drafts. It uses localStorage because writes complete before the page unloads and other tabs are
 * notified of them.
 */
export class Drafts {
  #texts = new Map<string, string>()
  #dirty = new Set<string>()
  #timer?: ReturnType<typeof setTimeout>

  /** `onChange` is called when another tab edits a draft. */
  constructor(
    readonly prefix: string,
    readonly onChange: (timelineId: string, text: string) => void,
  ) {
    for (const key of keys()) {
      if (key.startsWith(prefix)) this.#texts.set(key.slice(prefix.length), read(key))
    }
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

  save = (): void => {
    clearTimeout(this.#timer)
    this.#timer = undefined
    for (const timelineId of this.#dirty) {
      const text = this.#texts.get(timelineId)
      try {
        if (text) localStorage.setItem(this.prefix + timelineId, text)
        else localStorage.removeItem(this.prefix + timelineId)
      } catch {
        // Storage is full or blocked, so the draft stays in memory only.
      }
    }
    this.#dirty.clear()
  }

  #onStorage = (e: StorageEvent): void => {
    if (!e.key?.startsWith(this.prefix)) return
    const timelineId = e.key.slice(this.prefix.length)
    if (e.newValue) this.#texts.set(timelineId, e.newValue)
    else this.#texts.delete(timelineId)
    this.onChange(timelineId, e.newValue ?? '')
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

function keys(): string[] {
  try {
    return Object.keys(localStorage)
  } catch {
    return []
  }
}

function read(key: string): string {
  return localStorage.getItem(key) ?? ''
}
