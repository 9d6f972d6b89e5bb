import type { Strings } from '../strings/en'

/** Returns the label of an audit action. A variant, such as `workspace.create_protected`, has that of its base action. */
export function auditLabel(action = '', t: Strings): string | undefined {
  const labels: Record<string, string> = t.audit.actions
  return labels[action] ?? labels[action.replace(/(\.[a-z]+)_.*/, '$1')]
}
