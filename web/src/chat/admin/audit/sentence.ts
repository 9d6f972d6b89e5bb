import { a } from '../strings'

export interface AuditEntry {
  id: number
  ts: string
  /** Absent for a service token, a client that is not signed in, or the server itself. */
  actor_id?: string
  actor_name?: string
  /** A name such as `user.set_role`. */
  action: string
  target?: string
  target_name?: string
  detail?: string
  address?: string
}

/** Describes an entry in the user's language. An action that this client does not know is shown by its name. */
export function sentence(entry: AuditEntry): string {
  const actor = entry.actor_name || entry.actor_id || a.noActor
  const target = entry.target_name || entry.target || ''
  const describe = Object.hasOwn(a.auditActions, entry.action) && a.auditActions[entry.action as AuditAction]
  return describe ? describe(actor, target) : `${actor}: ${entry.action} ${target}`.trim()
}

type AuditAction = keyof typeof a.auditActions
