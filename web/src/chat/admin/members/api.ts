import { allPages } from '../../model/pages'
import type { Page, Workspace } from '../../model/types'
import type { WireUser } from '../../model/wire'
import type { Role } from '../../people/role'
import type { PickedChannel } from '../ChannelPicker.svelte'
import { pageSize } from '../resource.svelte'

export interface Member extends WireUser {
  email?: string
  role: Role
  never_signed_in?: boolean
  /** Undefined for a bot. */
  account?: Account
}

interface Account {
  user_id: string
  has_password: boolean
  second_factor: boolean
  emails?: { email: string; confirmed: boolean }[]
}

export interface MemberFilter {
  q: string
  role: string
  status: string
}

export interface ResetLink {
  token: string
  expires_ts: string
  /** Set if the server also sends the link to this address. */
  email?: string
}

const userPath = (id: string) => `/api/v1/admin/users/${encodeURIComponent(id)}`

export async function listMembers({ api }: Workspace, filter: MemberFilter, after?: string): Promise<Page<Member>> {
  const { users, next } = await api.get<{ users: Member[]; next?: string }>('/api/v1/admin/users', {
    q: filter.q.trim().replace(/^@/, '') || undefined,
    role: filter.role || undefined,
    status: filter.status || undefined,
    after,
    limit: pageSize,
  })
  if (users.length === 0) return { items: [], next }
  const ids = users.map((u) => u.id).join(',')
  const { accounts } = await api.get<{ accounts: Account[] }>('/api/v1/admin/accounts', { ids })
  return { items: users.map((u) => ({ ...u, account: accounts.find((x) => x.user_id === u.id) })), next }
}

export async function channelsOf({ api }: Workspace, id: string): Promise<PickedChannel[]> {
  const pages = await allPages<{ channels: PickedChannel[] }>(api, `${userPath(id)}/channels`)
  return pages.flatMap((page) => page.channels)
}

export function setRole({ api }: Workspace, id: string, role: Role, channelIds?: string[]): Promise<unknown> {
  return api.call('PUT', `${userPath(id)}/role`, { body: { role, channel_ids: channelIds } })
}

export function setStatus({ api }: Workspace, id: string, standing: 'deactivate' | 'restore' | 'sign_out') {
  return api.post<unknown>(`${userPath(id)}/standing`, { standing })
}

export function createResetLink({ api }: Workspace, id: string, sendEmail: boolean): Promise<ResetLink> {
  return api.post(`${userPath(id)}/password_reset`, { send_email: sendEmail })
}

export function resetSecondFactor({ api }: Workspace, id: string): Promise<unknown> {
  return api.call('DELETE', `${userPath(id)}/second_factor`)
}

export function unlinkSso({ api }: Workspace, id: string): Promise<unknown> {
  return api.call('DELETE', `/api/v1/admin/sso/identities/${encodeURIComponent(id)}`)
}

interface ErasureCounts {
  messages: number
  files: number
  channels: number
  channels_done: number
}

export interface Erasure extends ErasureCounts {
  content: boolean
  done: boolean
}

export interface ErasurePreview extends ErasureCounts {
  file_bytes: number
  next?: string
}

/** Counts a user's messages and files in the next part of the history, and adds them to the earlier totals. */
export async function previewErasure(
  { api }: Workspace,
  id: string,
  earlier?: ErasurePreview,
): Promise<ErasurePreview> {
  const page = await api.get<ErasurePreview>(`${userPath(id)}/erasure/preview`, { after: earlier?.next })
  for (const key of ['messages', 'files', 'file_bytes'] as const) page[key] += earlier?.[key] ?? 0
  return page
}

export function eraseUser({ api }: Workspace, id: string, content: boolean): Promise<Erasure> {
  return api.call('PUT', `${userPath(id)}/erasure`, { body: { content } })
}

export function getErasure({ api }: Workspace, id: string): Promise<Erasure> {
  return api.get(`${userPath(id)}/erasure`)
}
