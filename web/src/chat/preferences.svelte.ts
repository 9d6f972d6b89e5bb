const storageKey = 'parley.preferences'

interface Saved {
  /** If false, Ctrl+Enter sends and Enter inserts a newline. */
  enterSends: boolean
  /** Undefined until the user makes a choice. */
  notices?: 'mentions' | 'none'
}

const defaults: Saved = { enterSends: true }

function load(): Saved {
  try {
    return { ...defaults, ...(JSON.parse(localStorage.getItem(storageKey) ?? '{}') as Partial<Saved>) }
  } catch {
    return defaults
  }
}

let current = $state.raw(load())

function save(change: Partial<Saved>) {
  current = { ...current, ...change }
  localStorage.setItem(storageKey, JSON.stringify(current))
}

/** The user's preferences in this browser, other than theme and language. */
export const preferences = {
  get enterSends() {
    return current.enterSends
  },
  set enterSends(enterSends) {
    save({ enterSends })
  },
  get notices() {
    return current.notices
  },
  /** Turns notifications on or off, requesting browser permission if needed. Returns the permission state. */
  async notify(on: boolean): Promise<NotificationPermission> {
    const allowed = on ? await Notification.requestPermission() : Notification.permission
    save({ notices: on && allowed === 'granted' ? 'mentions' : 'none' })
    return allowed
  },
}
