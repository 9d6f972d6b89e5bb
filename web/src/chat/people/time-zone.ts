import type { Workspace } from '../model/types'
import { localTime } from '../scheduled/times'

const weekMs = 7 * 24 * 3_600_000

/** Reports whether two zones show different times within the next year. Paris and Berlin do not. */
export function clocksDiffer(a: string, b: string, now = Date.now()): boolean {
  const weeks = Array.from({ length: 53 }, (_, week) => now + week * weekMs)
  try {
    return weeks.some((time) => localTime(time, a) !== localTime(time, b))
  } catch {
    return false // this browser does not know one of the zones
  }
}

/** Stores a zone in a profile that has none. It asks the server first, because the cached profile may be outdated. */
export async function initializeTimeZone({ api, account }: Workspace, timeZone: string): Promise<void> {
  const me = await api.get<{ time_zone?: string }>('/api/v1/users/me')
  if (!me.time_zone) await account.updateProfile({ timeZone })
}
