import { lookUp } from '../../ui/format-table'
import { ApiError } from '../api/client'
import type { Strings } from '../strings/en'

const withoutField = (e: ApiError) => (e.field ? e.message.replace(`${e.field}: `, '') : e.message)

/** Returns the translation of an error, if the console has one. */
export function translateError(e: ApiError, { errors }: Strings): string | undefined {
  return e.kind === 'unreachable' || e.kind === 'unknown' ? errors[e.kind] : lookUp(errors.known, withoutField(e))
}

/** Describes a failed request in the operator's language, or else in the control plane's words. */
export function errorText(e: unknown, t: Strings): string {
  return e instanceof ApiError ? (translateError(e, t) ?? t.errors.other(withoutField(e))) : String(e)
}
