const waitMs = 250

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
    readonly onChange: (place: string, text: string) => void,
  ) {
    for (const key of keys()) {
      if (key.startsWith(prefix)) this.#texts.set(key.slice(prefix.length), read(key))
    }
    globalThis.addEventListener?.('storage', this.#heard)
    globalThis.addEventListener?.('pagehide', this.save)
    globalThis.document?.addEventListener('visibilitychange', this.save)
  }

  get places(): string[] {
    return [...this.#texts.keys()]
  }

  get(place: string): string {
    return this.#texts.get(place) ?? ''
  }

  set(place: string, text: string): void {
    if (text) this.#texts.set(place, text)
    else this.#texts.delete(place)
    this.#dirty.add(place)
    this.#timer ??= setTimeout(this.save, waitMs)
  }

  save = (): void => {
    clearTimeout(this.#timer)
    this.#timer = undefined
    for (const place of this.#dirty) {
      const text = this.#texts.get(place)
      try {
        if (text) localStorage.setItem(this.prefix + place, text)
        else localStorage.removeItem(this.prefix + place)
      } catch {
        // Storage is full or blocked, so the draft stays in memory only.
      }
    }
    this.#dirty.clear()
  }

  #heard = (e: StorageEvent): void => {
    if (!e.key?.startsWith(this.prefix)) return
    const place = e.key.slice(this.prefix.length)
    if (e.newValue) this.#texts.set(place, e.newValue)
    else this.#texts.delete(place)
    this.onChange(place, e.newValue ?? '')
  }

  close(): void {
    this.save()
    globalThis.removeEventListener?.('storage', this.#heard)
    globalThis.removeEventListener?.('pagehide', this.save)
    globalThis.document?.removeEventListener('visibilitychange', this.save)
  }

  forget(): void {
    for (const place of this.places) this.set(place, '')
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
