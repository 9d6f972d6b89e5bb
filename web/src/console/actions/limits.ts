import { ApiError } from '../api/client'
import { parseBytes } from '../model/format'
import { i18n } from '../strings/i18n.svelte'
import { text, type Field, type Values } from './action'

/** Returns the form fields for a move's maximum write pause and copy rate limit. */
export const limitFields = (): Field[] => [
  { key: 'pauseMax', label: i18n.t.fields.pauseMax, kind: 'number', api: 'pause_max' },
  { key: 'throttle', label: i18n.t.fields.throttle, hint: i18n.t.fields.throttleHint, api: 'max_bytes_per_s' },
]

export function rate(v: Values): string | undefined {
  const input = text(v, 'throttle')
  if (!input) return undefined
  const bytes = parseBytes(input)
  if (!bytes) throw new ApiError(i18n.t.fields.throttleHint, 'invalid', 'max_bytes_per_s')
  return String(bytes)
}

export const moveLimits = (v: Values) => ({
  pauseMaxUs: text(v, 'pauseMax') ? String(Math.round(Number(text(v, 'pauseMax')) * 1e6)) : undefined,
  maxBytesPerS: rate(v),
})
