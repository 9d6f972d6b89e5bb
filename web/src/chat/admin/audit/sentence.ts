import { lookUp } from '../../../ui/format-table'
import { permissionLabel, permissionValueLabel } from '../permissions/labels'
import { a } from '../strings'
import { detailTables } from './details'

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
  const name = entry.target_name || entry.target || ''
  const target = entry.action === 'permissions.update' ? permissionLabel(name) : name
  const describe = Object.hasOwn(a.auditActions, entry.action) && a.auditActions[entry.action as AuditAction]
  return describe ? describe(actor, target) : `${actor}: ${entry.action} ${target}`.trim()
}

/** Returns an entry's detail in the user's language. */
export function detailOf({ action, detail = '' }: AuditEntry): string {
  if (action === 'permissions.update') return detail.split(' to ').map(permissionValueLabel).join(' → ')
  const table = detailTables[action] ?? detailTables[action.split('.')[0] ?? '']
  return (table && lookUp(table, detail)) ?? detail
}

type AuditAction = keyof typeof a.auditActions
