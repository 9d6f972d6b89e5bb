import type { Workspace } from '../../model/types'

export const schemaFields = [
  'user_filter',
  'disabled_filter',
  'guest_filter',
  'id_attribute',
  'login_attribute',
  'email_attribute',
  'display_name_attribute',
  'group_filter',
  'group_name_attribute',
  'member_attribute',
] as const

export const textFields = ['url', 'ca', 'bind_dn', 'user_base_dn', 'group_base_dn', ...schemaFields] as const
export type TextField = (typeof textFields)[number]
type Texts = Partial<Record<TextField, string>>

export interface Config extends Texts {
  enabled?: boolean
  kind?: string
  interval_seconds?: number
  /** The server never returns it, and keeps the stored one if it is omitted. */
  bind_password?: string
}

export interface Settings {
  configured: boolean
  config: Config
  /** The values of empty fields, by kind of server. */
  defaults: Record<string, Texts>
}

/** A step of a connection test, which stops at the first error. */
export interface Step {
  name: 'connect' | 'tls' | 'bind' | 'users' | 'groups'
  error?: string
  sample?: string[]
  /** The number of users who match the filter for disabled users. */
  disabled?: number
  warnings?: string[]
}

export const changeKinds = [
  'users_created',
  'users_linked',
  'users_updated',
  'users_deactivated',
  'users_reactivated',
  'groups_created',
  'groups_updated',
  'groups_removed',
] as const

export interface Run extends Record<(typeof changeKinds)[number], number> {
  outcome: 'succeeded' | 'needs_confirmation' | 'failed'
  error?: string
  /** Sent as `confirm`, it allows exactly this run's deactivations. */
  confirmation?: string
  finished_ts: string
  users: number
  groups: number
  deactivating?: string[]
  skipped: number
  problems?: string[]
  /** The users whom a run deactivated before it stopped for confirmation. */
  disabled?: string[]
}

export interface Status {
  pending: boolean
  last_run?: Run
  last_dry_run?: Run
}

export interface SyncRequest {
  dry_run?: boolean
  confirm?: string
}

export const defaultIntervalSeconds = 900
const path = '/api/v1/admin/ldap'
/** The server contacts the directory before it responds. */
const testTimeoutMs = 35_000

export async function getSettings({ api }: Workspace): Promise<Settings> {
  const { configured, defaults, ...config } = await api.get<Config & Omit<Settings, 'config'>>(path)
  return { configured, defaults, config }
}

export function saveConfig({ api }: Workspace, body: Config): Promise<unknown> {
  return api.call('PUT', path, { body })
}

export function removeConfig({ api }: Workspace): Promise<unknown> {
  return api.call('DELETE', path)
}

export async function testConfig({ api }: Workspace, body: Config): Promise<Step[]> {
  return (await api.post<{ steps: Step[] }>(`${path}/test`, body, { timeoutMs: testTimeoutMs, idempotent: false }))
    .steps
}

export function getStatus({ api }: Workspace): Promise<Status> {
  return api.get(`${path}/sync`)
}

export function startSync({ api }: Workspace, body: SyncRequest): Promise<unknown> {
  return api.post(`${path}/sync`, body)
}
