import { browser, request, sleep } from '../model/api'
import { toApiError } from '../model/problem'

export interface AuthWorkspace {
  id: string
  slug: string
  name: string
}

export interface Policy {
  require_sso: boolean
  require_second_factor: boolean
}

/** The sign-in methods that a workspace offers. */
export interface AuthInfo {
  workspace: AuthWorkspace
  policy: Policy
  sso: boolean
  sso_label?: string
  /** The password form also accepts the accounts of an LDAP directory. */
  ldap?: boolean
  mail: boolean
  /** Only sign-in links work, until an admin has reviewed a forced failover or a restore. */
  locked?: boolean
}

export interface Enrollment {
  secret: string
  uri: string
  qr_code: string
}

/** The outcome of a sign-in step: a sign-in link, or a challenge for the next step. */
export interface AuthResult {
  link?: string
  next?: 'second_factor' | 'enroll_second_factor'
  challenge?: string
  totp?: Enrollment
  recovery_codes?: string[]
}

export const passwordMin = 15

/** The server may wait for a password hash or an identity provider. */
export const timeoutMs = 35_000
const retryForMs = 30_000

/**
 * Calls a route under /api/v1/auth. It retries while the server is busy or failing over, but after an unknown outcome
 * only if the request is repeatable. It does not retry a rate limit, which the user should see.
 */
async function call<T>(path: string, body: unknown, repeatable: boolean): Promise<T> {
  const deadline = Date.now() + retryForMs
  for (let attempt = 1; ; attempt++) {
    try {
      return await request<T>(browser, browser.origin, body ? 'POST' : 'GET', `/api/v1/auth${path}`, {
        body,
        timeoutMs,
      })
    } catch (err) {
      const e = toApiError(err)
      const safe = e.outcomeUnknown ? repeatable && attempt < 3 : e.kind === 'unavailable'
      if (!safe || Date.now() > deadline) throw e
      await sleep(Math.max(e.retryAfterMs, Math.min(attempt * 300, 2_000)) * (1 + Math.random() / 2))
    }
  }
}

/** Returns a workspace's sign-in methods, or undefined if it does not exist. '' names the server's only workspace. */
export function authInfo(workspace: string): Promise<AuthInfo | undefined> {
  return call<AuthInfo>(workspace && `/${encodeURIComponent(workspace)}`, undefined, true).catch(ignoreUnknown)
}

/** Describes an invitation or a reset link without using it. Returns undefined if the token is unknown or malformed. */
export function preview<T>(kind: 'invitation' | 'reset', token: string): Promise<T | undefined> {
  return post<T>(workspaceOf(token), `${kind}/preview`, { token }, true).catch(ignoreUnknown)
}

function ignoreUnknown(err: unknown): undefined {
  if (!['not_found', 'invalid'].includes(toApiError(err).kind)) throw err
}

export function post<T = AuthResult>(workspace: string, path: string, body: object, repeatable = false): Promise<T> {
  return call<T>(`/${encodeURIComponent(workspace)}/${path}`, body, repeatable)
}

/** Returns the workspace ID at the start of an invitation or reset token. */
export function workspaceOf(token: string): string {
  return token.split('.')[0] || '-'
}
