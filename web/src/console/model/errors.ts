import { ApiError } from '../api/client'
import type { Strings } from '../strings/en'

/**
 * The control plane's errors that the console words itself, because they are common or name commands and API fields.
 * Each is identified by a part of its Go format string, whose arguments the translation receives.
 */
export const knownErrors: [format: string, translation: keyof Strings['errors']['known']][] = [
  ['version is %d, expected %d', 'modified'],
  ['there is no leader at the moment', 'noLeader'],
  ['this node is not the leader', 'noLeader'],
  ['cannot reach the leader', 'noLeader'],
  ['this link has already been used', 'linkUsed'],
  ['this %s has expired; run parley console', 'expired'],
  ['this %s is not valid; run parley console', 'notValid'],
  ['the operator token of this %s was revoked or has expired', 'tokenEnded'],
  ['this session has ended', 'signedOut'],
  ['not signed in; run parley console', 'signedOut'],
  ['region %s already exists', 'taken'],
  ['cell %s already exists', 'taken'],
  ['a workspace with slug %s already exists', 'taken'],
  ['region %.80q not found', 'noRegion'],
  ['cell %.80q not found', 'noCell'],
  ['workspace %q not found', 'noWorkspace'],
  ['%q is reserved as a standby policy', 'reserved'],
  ['%s is protected from deletion', 'protected'],
  ['cell %s is in use by', 'cellInUse'],
  ['cell %s belongs to a machine', 'cellOfMachine'],
  ['cell %s already has %d workspaces', 'overCapacity'],
  ['workspace %s is being moved; first run', 'beingMoved'],
  ['workspace %s is already being moved', 'beingMoved'],
  ['workspace %s is in cell %s: move it first, then pin it', 'pinElsewhere'],
  ['workspace %s is in region %s, which the new residency excludes', 'residencyExcludes'],
  ['workspace %s would lose these protections in cell %s', 'unconfirmedLoss'],
  ['cannot revoke the last operator token', 'lastToken'],
  ['cannot drop the last signing key', 'lastKey'],
]

/** Returns the translation of an error, if the console has one. */
export function translateError(e: ApiError, { errors }: Strings): string | undefined {
  if (e.kind === 'unreachable' || e.kind === 'unknown') return errors[e.kind]
  // The other lines of a long error explain the first one, and cannot replace it.
  const [summary = ''] = e.message.split('\n')
  for (const [format, translation] of knownErrors) {
    const match = new RegExp(format.replace(/%[.\d]*[sqd]/g, '"?([^\\s"]+)"?')).exec(summary)
    if (match) return errors.known[translation](match[1] ?? '', match[2] ?? '')
  }
  return undefined
}

/** Describes a failed request in the operator's language, or else in the control plane's words without its field name. */
export function errorText(e: unknown, t: Strings): string {
  if (!(e instanceof ApiError)) return String(e)
  return translateError(e, t) ?? t.errors.other(e.field ? e.message.replace(`${e.field}: `, '') : e.message)
}
