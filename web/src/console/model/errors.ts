import { lookUp } from '../../ui/format-table'
import { ApiError } from '../api/client'
import type { Strings } from '../strings/en'
import { serverText } from './server-text'

const withoutField = (e: ApiError) => (e.field ? e.message.replace(`${e.field}: `, '') : e.message)

/** Returns the console's own wording of an error, if it has one. */
export function translateError(e: ApiError, { errors }: Strings): string | undefined {
  return e.kind === 'unreachable' || e.kind === 'unknown' ? errors[e.kind] : lookUp(errors.known, withoutField(e))
}

/** Describes a failed request in the operator's language, or else in the control plane's words. */
export function errorText(e: unknown, t: Strings): string {
  if (!(e instanceof ApiError)) return String(e)
  const message = withoutField(e)
  const translated = serverText(message, t)
  return translateError(e, t) ?? (translated === message ? t.errors.other(message) : translated)
}
