import type { Workspace } from '../../model/types'

export interface Policy {
  require_sso: boolean
  require_second_factor: boolean
  max_session_age_seconds?: number
}

/** The sign-in methods of a workspace, and whether the server can send email. */
export interface Methods {
  sso: boolean
  mail: boolean
}

export interface Provider {
  configured: boolean
  issuer: string
  client_id: string
  has_secret: boolean
  label: string
  join_domains: string[] | null
  redirect_path: string
  trust_addresses: boolean
  stale_links: number
}

export type ProviderChange = Pick<Provider, 'issuer' | 'client_id' | 'label' | 'join_domains' | 'trust_addresses'> & {
  links?: 'keep' | 'drop'
  skip_check?: boolean
  client_secret?: string
}

const policyPath = '/api/v1/admin/sign_in_policy'
const providerPath = '/api/v1/admin/sso'
/** The server contacts the provider before it responds. */
const providerTimeoutMs = 30_000

export function getMethods({ api, id }: Workspace): Promise<Methods> {
  return api.get(`/api/v1/auth/${id.split('.')[0]}`)
}

export function getPolicy({ api }: Workspace): Promise<Policy> {
  return api.get(policyPath)
}

/** Saves a policy, and returns the number of sessions that it ended, or would end in a dry run. */
export async function setPolicy({ api }: Workspace, policy: Policy, dryRun = false): Promise<number> {
  const query = { dry_run: dryRun || undefined }
  return (await api.call<{ sessions_ended: number }>('PUT', policyPath, { body: policy, query })).sessions_ended
}

export function getProvider({ api }: Workspace): Promise<Provider> {
  return api.get(providerPath)
}

export function setProvider({ api }: Workspace, body: ProviderChange): Promise<Provider> {
  return api.call('PUT', providerPath, {
    body,
    query: { origin: location.origin },
    timeoutMs: providerTimeoutMs,
    idempotent: false,
  })
}

export function removeProvider({ api }: Workspace): Promise<unknown> {
  return api.call('DELETE', providerPath)
}
