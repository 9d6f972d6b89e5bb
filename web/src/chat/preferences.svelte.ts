const stored = 'parley.preferences'

interface Kept {
  /** If false, Ctrl+Enter sends and Enter inserts a newline. */
  enterSends: boolean
  /** Undefined until the user makes a choice. */
  notices?: 'mentions' | 'none'
}

const usual: Kept = { enterSends: true }

function kept(): Kept {
  try {
    return { ...usual, ...(JSON.parse(localStorage.getItem(stored) ?? '{}') as Partial<Kept>) }
  } catch {
    return usual
  }
}

let now = $state.raw(kept())

function keep(change: Partial<Kept>) {
  now = { ...now, ...change }
  localStorage.setItem(stored, JSON.stringify(now))
}

/** The user's preferences in this browser, other than theme and language. */
export const preferences = {
  get enterSends() {
    return now.enterSends
  },
  set enterSends(enterSends) {
    keep({ enterSends })
  },
  get notices() {
    return now.notices
  },
  /** Turns notifications on or off, requesting browser permission if needed. Returns the permission state. */
  async notify(on: boolean): Promise<NotificationPermission> {
    const allowed = on ? await Notification.requestPermission() : Notification.permission
    keep({ notices: on && allowed === 'granted' ? 'mentions' : 'none' })
    return allowed
  },
}
