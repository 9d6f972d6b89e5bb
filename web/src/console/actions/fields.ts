import { language } from '../../ui/language.svelte'
import * as values from '../../ui/values'
import { i18n } from '../strings/i18n.svelte'
import type { Field, Quantity } from './action'

type Syntax = Pick<Field, 'quantity' | 'expected' | 'accepts' | 'kind'>
type Range = [min: number, max: number]

function bounded(
  parse: (text: string, locale: string) => number | undefined,
  format: (value: number, locale: string) => string,
  [min, max]: Range,
  expected: (min: string, max: string) => string,
  inputmode?: Quantity['inputmode'],
): { quantity: Quantity; expected: string } {
  const { tag } = language
  return {
    quantity: {
      parse(text) {
        const n = parse(text, tag)
        return n !== undefined && n >= min && n <= max ? n : undefined
      },
      format: (n) => format(n, tag),
      inputmode,
    },
    expected: expected(format(min, tag), format(max, tag)),
  }
}

export const integer = (...range: Range) =>
  bounded(values.parseInteger, values.formatDecimal, range, i18n.t.expected.integer, 'numeric')

export const decimal = (...range: Range) =>
  bounded(values.parseDecimal, values.formatDecimal, range, i18n.t.expected.decimal, 'decimal')

/** The value is a fraction. */
export const percent = (...range: Range) =>
  bounded(values.parsePercent, values.formatPercent, range, i18n.t.expected.percent, 'decimal')

/** The value is in milliseconds, and a number without a unit is in `unit`. */
export const duration = (unit: values.DurationUnit, ...range: Range) =>
  bounded((text, tag) => values.parseDuration(text, tag, unit), values.formatDuration, range, i18n.t.expected.duration)

export const byteRate = (...range: Range) =>
  bounded(values.parseByteRate, values.formatByteRate, range, i18n.t.expected.byteRate)

/** Lets a limit also be 0, which removes it like an empty field. */
export function limit({ quantity, expected }: { quantity: Quantity; expected: string }): Syntax {
  return {
    quantity: { ...quantity, parse: (text) => (text === '0' ? 0 : quantity.parse(text)) },
    expected: `${expected} ${i18n.t.expected.orNoLimit}`,
  }
}

/** A local date and time that is at most `days` ahead. The value is a Unix time in milliseconds. */
export function futureTime(days: number): Syntax {
  const parse = (text: string) => {
    const at = new Date(text).getTime()
    const ahead = at - Date.now()
    return ahead > -values.msPer.min && ahead <= days * values.msPer.d ? at : undefined // the field has no seconds
  }
  return {
    kind: 'time',
    quantity: { parse, format: (at) => i18n.f.exact(at * 1000) },
    expected: i18n.t.expected.futureTime(days),
  }
}

export const idField = (key: string, label: string): Field => ({
  key,
  label,
  hint: i18n.t.fields.idHint,
  required: true,
  accepts: (text) => /^[a-z\d][a-z\d-]{0,39}$/.test(text),
  expected: i18n.t.expected.id,
  api: key,
})

export const shortTextField = (key: string, label: string, api = key): Field => ({
  key,
  label,
  expected: i18n.t.expected.shortText,
  api,
})

export const reasonField = (): Field => ({
  ...shortTextField('reason', i18n.t.fields.reason),
  hint: i18n.t.fields.reasonHint,
})
