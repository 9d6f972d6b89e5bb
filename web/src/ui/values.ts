/**
 * Parsers and formatters for the values that users type into forms. A parser returns undefined for a malformed text,
 * and reads back what its formatter has written for the same locale.
 */

const formatters = new Map<string, Intl.NumberFormat>()

function formatterOf(locale: string): Intl.NumberFormat {
  const options = { numberingSystem: 'latn', useGrouping: 'always', maximumSignificantDigits: 15 } as const
  const formatter = formatters.get(locale) ?? new Intl.NumberFormat(locale, options)
  formatters.set(locale, formatter)
  return formatter
}

function symbolsOf(locale: string) {
  const parts = formatterOf(locale).formatToParts(12_345_678.5)
  const symbol = (type: string) => normalize(parts.find((p) => p.type === type)?.value ?? '', false)
  // India groups the digits above the thousands in pairs.
  const groupSize = parts.filter((p) => p.type === 'integer').at(-2)?.value.length
  return { decimal: symbol('decimal'), group: symbol('group'), groupSize }
}

/** Replaces the variants of digits, spaces and signs that keyboards and formatters produce. */
function normalize(text: string, trim = true): string {
  const plain = text
    .normalize('NFKC')
    .replace(/\p{Cf}/gu, '')
    .replace(/[٠-٩۰-۹]/g, (digit) => String(digit.charCodeAt(0) % 16))
    .replaceAll('−', '-')
    .replaceAll('’', "'")
  return trim ? plain.trim() : plain
}

/**
 * Returns a number without grouping and with a decimal point, such as `-1250.5`, and keeps all of its digits. The
 * locale's notation has priority, so `1,250` is 1250 in English and 1.250 in German. The other decimal separator is
 * accepted where it cannot mark thousands, because the keyboards of many phones have only one.
 */
export function canonicalDecimal(text: string, locale: string): string | undefined {
  const [, sign, digits = ''] = /^([+-]?)(.*\d)$/.exec(normalize(text)) ?? []
  const { decimal, group, groupSize } = symbolsOf(locale)
  const separator = `[${group} ]`
  const grouped = `[1-9]\\d{0,2}(?:${separator}\\d{${groupSize},3})*${separator}\\d{3}`
  const [match, whole = '', fraction] =
    new RegExp(`^(\\d*|${grouped})(?:[${decimal}](\\d+))?$`).exec(digits) ??
    /^(?!0*[1-9]\d*[.,]\d{3}$)(\d*)[.,](\d+)$/.exec(digits) ??
    []
  if (!match) return undefined
  const number = (whole.replace(/\D/g, '').replace(/^0+/, '') || '0') + (fraction ? `.${fraction}` : '')
  return sign === '-' && /[1-9]/.test(number) ? `-${number}` : number
}

/** Writes a canonical decimal with the locale's decimal separator, and keeps all of its digits. */
export const localizeDecimal = (canonical: string, locale: string) => canonical.replace('.', symbolsOf(locale).decimal)

export function parseDecimal(text: string, locale: string): number | undefined {
  const n = Number(canonicalDecimal(text, locale))
  return Number.isFinite(n) ? n : undefined
}

/** Refuses every fraction, also that of `1.000`, which was probably meant as a thousand. */
export function parseInteger(text: string, locale: string): number | undefined {
  const canonical = canonicalDecimal(text, locale)
  return !canonical?.includes('.') && Number.isSafeInteger(Number(canonical)) ? Number(canonical) : undefined
}

export const formatDecimal = (n: number, locale: string) => formatterOf(locale).format(n)

/** Removes the error of binary arithmetic, as in 1.1 * 3,600,000. */
const round = (n: number) => Number(n.toPrecision(15))

/** Parses `30` or `30%` as 0.3. */
export function parsePercent(text: string, locale: string): number | undefined {
  const n = parseDecimal(normalize(text).replace(/%$/, ''), locale)
  return n === undefined ? undefined : round(n / 100)
}

export const formatPercent = (fraction: number, locale: string) => `${formatDecimal(fraction * 100, locale)}%`

export const msPer = { d: 86_400_000, h: 3_600_000, min: 60_000, s: 1000, ms: 1 } as const
export type DurationUnit = keyof typeof msPer

const durationUnits: [names: RegExp, ms: number][] = [
  [/^(ms|millise[ck](onds?|unden?)?)$/, msPer.ms],
  [/^(s|secs?|seconds?|sek|sekunden?)$/, msPer.s],
  [/^(m|mins?|minute[sn]?)$/, msPer.min],
  [/^(h|hrs?|hours?|std|stunden?)$/, msPer.h],
  [/^(d|days?|tag(en?)?)$/, msPer.d],
  [/^(w|weeks?|wochen?)$/, 7 * msPer.d],
]

/** Parses a duration such as `2h`, `1 h 30 min` or `0.5 seconds` as milliseconds. A plain number is in `unit`. */
export function parseDuration(text: string, locale: string, unit: DurationUnit): number | undefined {
  // The parts alternate between numbers and units, and the last one follows the last unit.
  const parts = normalize(text.toLowerCase()).split(/([a-z]+)(?:\.(?!\d))?/)
  if (parts.length === 1) parts.push(unit, '')
  if (parts.pop()) return undefined
  let total = 0
  for (let i = 0; i < parts.length; i += 2) {
    const amount = parseDecimal(parts[i] ?? '', locale)
    const ms = durationUnits.find(([names]) => names.test(parts[i + 1] ?? ''))?.[1]
    if (amount === undefined || amount < 0 || !ms) return undefined
    total += amount * ms
  }
  return round(total)
}

/** Formats a duration exactly, in the largest unit that divides it. */
export function formatDuration(ms: number, locale: string): string {
  const fallback = ms < msPer.s ? 'ms' : 's'
  const [unit, size] = Object.entries(msPer).find(([, size]) => size > 1 && ms >= size && ms % size === 0) ?? [
    fallback,
    msPer[fallback],
  ]
  return `${formatDecimal(ms / size, locale)} ${unit}`
}

/** Parses a rate such as `5MB` or `1 MiB/s` as bytes per second. As in the CLI, the case does not matter. */
export function parseByteRate(text: string, locale: string): number | undefined {
  const [, digits = '', prefix, binary] =
    /^(.*\d) *(?:([kmgt])(i?))?b?(?: *\/ *s)?$/.exec(normalize(text.toLowerCase())) ?? []
  const amount = parseDecimal(digits, locale)
  if (amount === undefined || amount < 0) return undefined
  return Math.round(amount * (binary ? 1024 : 1000) ** (prefix ? 'kmgt'.indexOf(prefix) + 1 : 0))
}

export function formatByteRate(bytes: number, locale: string): string {
  const units = ['B', 'kB', 'MB', 'GB', 'TB']
  const power = Math.max(
    0,
    units.findLastIndex((_, n) => bytes >= 1000 ** n),
  )
  return `${formatDecimal(bytes / 1000 ** power, locale)} ${units[power]}/s`
}
