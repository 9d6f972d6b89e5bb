import type { Page, Workspace } from '../../model/types'
import type { Role } from '../../people/role'
import { pageSize } from '../resource.svelte'

export interface Invitation {
  id: string
  state: 'pending' | 'used' | 'expired' | 'revoked'
  /** Absent for a link. */
  email?: string
  role: Role
  channel_ids?: string[]
  reusable: boolean
  uses: number
  /** Absent if the server sends no email. */
  mail?: 'queued' | 'sent' | 'failed'
  created_by?: string
  expires_ts: string
  /** Returned only when the invitation is created or resent, and to a member only for a link. */
  token?: string
}

export interface InvitationRequest {
  emails?: string
  role: Role
  channel_ids: string[]
  reusable?: boolean
  ttl_s: number
}

export interface Created {
  invitations: Invitation[]
  skipped?: {
    email: string
    reason: 'already_member' | 'deactivated' | 'needs_owner' | 'not_guest' | 'already_invited'
  }[]
}

const path = '/api/v1/admin/invitations'

export function urlOf(invitation: Invitation): string {
  return `${location.origin}/#invite=${invitation.token}`
}

export async function listInvitations({ api }: Workspace, all: boolean, after?: string): Promise<Page<Invitation>> {
  const query = { all: all || undefined, after, limit: pageSize }
  const { invitations, next } = await api.get<{ invitations: Invitation[]; next?: string }>(path, query)
  return { items: invitations, next }
}

export function invite({ api }: Workspace, request: InvitationRequest): Promise<Created> {
  return api.post(path, request, { idempotent: false })
}

export interface InvitedPage extends Created {
  /** The number of users who keep the invitation that they already have. */
  pending: number
  without_email?: string[]
  next?: string
}

/** Invites one page of the users who have never signed in. */
export function inviteAll({ api }: Workspace, after?: string): Promise<InvitedPage> {
  return api.post(`${path}/never_signed_in`, { after }, { idempotent: false })
}

export function resend({ api }: Workspace, id: string): Promise<Invitation> {
  return api.post(`${path}/${encodeURIComponent(id)}/resend`, {}, { idempotent: false })
}

export function revoke({ api }: Workspace, id: string): Promise<unknown> {
  return api.call('DELETE', `${path}/${encodeURIComponent(id)}`)
}
