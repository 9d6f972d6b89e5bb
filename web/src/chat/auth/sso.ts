import { ApiError } from '../model/problem'
import { post } from './api'
import { s } from './strings'

/** What a single sign-on is for. */
export interface Intent {
  readonly workspace: string
  readonly returnTo: string
  readonly invitation?: string
  /** Links the provider's account to the user who got this token. */
  readonly linkToken?: string
  /** Set if this attempt automatically replaces one that failed. */
  readonly restarted?: boolean
}

/** A sign-in that waits for the identity provider. Only the browser that holds `flow` can finish it. */
interface Pending extends Intent {
  readonly flow: string
  readonly started: number
}

// Local storage is shared between tabs, because a provider may continue in a new one, such as from an emailed link.
const prefix = 'parley.sso.'
const keepMs = 3_600_000

/** Sends the browser to the identity provider. `reauthenticate` lets the user choose another account there. */
export async function startSso(intent: Intent, reauthenticate = false): Promise<void> {
  const { url, state, flow } = await post<{ url: string; state: string; flow: string }>(
    intent.workspace,
    'sso/start',
    { origin: location.origin },
    true,
  )
  try {
    for (const key of Object.keys(localStorage))
      if (key.startsWith(prefix) && Date.now() - (read(key)?.started ?? 0) > keepMs) localStorage.removeItem(key)
    localStorage.setItem(prefix + state, JSON.stringify({ ...intent, flow, started: Date.now() } satisfies Pending))
  } catch {
    throw new ApiError('denied', s.storageBlocked)
  }
  const target = new URL(url)
  if (reauthenticate) target.searchParams.set('prompt', 'login')
  location.assign(target)
}

/** Removes and returns the sign-in that a provider's redirect belongs to, if this browser started it. */
export function takePending(callback: URL): Pending | undefined {
  const key = prefix + (callback.searchParams.get('state') ?? '')
  const pending = read(key)
  localStorage.removeItem(key)
  return pending
}

function read(key: string): Pending | undefined {
  try {
    return (JSON.parse(localStorage.getItem(key) ?? 'null') as Pending | null) ?? undefined
  } catch {
    return undefined
  }
}
