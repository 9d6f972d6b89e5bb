import { msPer } from '../../ui/values'
import { i18n } from '../strings/i18n.svelte'
import { amount, digits, micros, type Field, type Values } from './action'
import { byteRate, duration, integer, limit } from './fields'

export const pauseField = (): Field => ({
  key: 'pauseMax',
  label: i18n.t.fields.pauseMax,
  ...duration('s', 50, 8 * msPer.s),
  required: true,
  api: 'pause_max_us',
})

export const throttleField = (): Field => ({
  key: 'throttle',
  label: i18n.t.fields.throttle,
  hint: i18n.t.fields.throttleHint,
  ...limit(byteRate(10_000, 1e12)),
  api: 'max_bytes_per_s',
})

/** Returns the form fields for the pace of a drain or a rebalance. */
export const batchFields = (): Field[] => [
  { key: 'atOnce', label: i18n.t.fields.concurrency, ...integer(1, 20), required: true, api: 'at_once' },
  pauseField(),
  throttleField(),
]

export const batchDefaults = { atOnce: 2, pauseMax: 2 * msPer.s }

export const moveLimits = (v: Values) => ({
  pauseMaxUs: micros(amount(v, 'pauseMax')),
  maxBytesPerS: digits(amount(v, 'throttle')),
})

export const batchLimits = (v: Values) => ({ atOnce: amount(v, 'atOnce'), ...moveLimits(v) })
