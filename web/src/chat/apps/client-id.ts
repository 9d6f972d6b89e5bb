const storageKey = 'parley.client'

let id = ''

/** Returns the ID of this browser tab, which survives a reload. A modal shows only in the tab that caused it. */
export function clientId(): string {
  if (id) return id
  id = crypto.getRandomValues(new Uint32Array(4)).join('-')
  try {
    id = sessionStorage.getItem(storageKey) ?? id
    sessionStorage.setItem(storageKey, id)
  } catch {
    // Without storage, the ID lasts until the page reloads.
  }
  return id
}
