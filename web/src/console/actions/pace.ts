import { Refused } from '../api/client'
import { readBytes } from '../model/format'
import { words } from '../strings/words.svelte'
import { text, type Field, type Values } from './action'

/** Returns the form fields for a move's maximum write pause and copy rate limit. */
export const paceFields = (): Field[] => [
  { key: 'pauseMax', label: words.t.fields.pauseMax, kind: 'number', api: 'pause_max' },
  { key: 'throttle', label: words.t.fields.throttle, hint: words.t.fields.throttleHint, api: 'max_bytes_per_s' },
]

export function rate(v: Values): string | undefined {
  const given = text(v, 'throttle')
  if (!given) return undefined
  const bytes = readBytes(given)
  if (!bytes) throw new Refused(words.t.fields.throttleHint, 'invalid', 'max_bytes_per_s')
  return String(bytes)
}

export const pace = (v: Values) => ({
  pauseMaxUs: text(v, 'pauseMax') ? String(Math.round(Number(text(v, 'pauseMax')) * 1e6)) : undefined,
  maxBytesPerS: rate(v),
})
