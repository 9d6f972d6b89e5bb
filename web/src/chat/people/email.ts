import type { User, Workspace } from '../model/types'

export interface EmailAddress {
  /** Empty if the user has no address. */
  readonly email: string
  readonly confirmed?: boolean
}

/** Returns a user's address, or undefined if the viewer may not see it or it fails to load. */
export async function emailOf({ api, me }: Workspace, user: User): Promise<EmailAddress | undefined> {
  if (user.bot || (me.guest && user.id !== me.id)) return undefined
  return api.get<EmailAddress>(`/api/v1/users/${encodeURIComponent(user.id)}/email`).catch(() => undefined)
}
