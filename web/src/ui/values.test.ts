import { expect, test } from 'vitest'
import {
  canonicalDecimal,
  formatByteRate,
  formatDecimal,
  formatDuration,
  formatPercent,
  localizeDecimal,
  msPer,
  parseByteRate,
  parseDecimal,
  parseDuration,
  parseInteger,
  parsePercent,
} from './values'

test.each([
  ['en', '1,250', '1250'],
  ['en', '1.250', '1.250'],
  ['en', '-1,250,000.50', '-1250000.50'],
  ['en', ' 1 250 ', '1250'],
  ['en', '0,5', '0.5'],
  ['en', '0,250', '0.250'],
  ['en', '1,25', '1.25'],
  ['en', '.5', '0.5'],
  ['en', '+007', '7'],
  ['en', '-0', '0'],
  ['en', '−１２', '-12'],
  ['en', '12345678901234567890.1', '12345678901234567890.1'],
  ['de', '1,250', '1.250'],
  ['de', '1.250', '1250'],
  ['de', '1.250,5', '1250.5'],
  ['de', '0.5', '0.5'],
  ['fr', '1\u202f250,5', '1250.5'],
  ['de-CH', "1'250.5", '1250.5'],
  ['en-IN', '12,34,567', '1234567'],
  ['ar-EG', '١٢', '12'],
])('in %s, %j is %s', (locale, text, expected) => {
  expect(canonicalDecimal(text, locale)).toBe(expected)
})

test.each([
  ['en', ['', ' ', '-', '.', '1,', '1,2,3', '12,34,567', '1234,567', '1.250,5', '1..5', '1 2', '1e3', '0x10', '5 kg']],
  ['de', ['1,250.5', '1.25.0', '1234.567', 'Infinity']],
  ['fr', ['1.250']],
])('in %s, malformed and ambiguous numbers are refused', (locale, texts) => {
  for (const text of texts) expect(parseDecimal(text, locale), text).toBeUndefined()
})

test('an integer has no fraction and is exact', () => {
  expect(['1,000', '1.000', '1.5', '', '9'.repeat(17)].map((text) => parseInteger(text, 'en'))).toEqual([
    1000,
    ...Array<undefined>(4),
  ])
})

test('a percentage has an optional sign', () => {
  for (const text of ['30', '30%', ' 30 % ']) expect(parsePercent(text, 'en')).toBe(0.3)
  expect(parsePercent('12,5 %', 'de')).toBe(0.125)
  for (const text of ['%', '30%%', 'a third']) expect(parsePercent(text, 'en')).toBeUndefined()
})

test('a duration has units, or is in the unit of its field', () => {
  for (const text of ['1.5', '1,5', '90m', '1h30m', '1 H 30 min', '1.5 hours', '1 Std. 30 Min.', '5,400s'])
    expect(parseDuration(text, 'en', 'h'), text).toBe(90 * msPer.min)
  expect(parseDuration('500ms', 'en', 's')).toBe(500)
  expect(parseDuration('2 Wochen', 'de', 'd')).toBe(14 * msPer.d)
  for (const text of ['', 'h', '2x', '1h30', '1:30', '-2h', '1h-5m', '2 h h', '3 months', 'soon'])
    expect(parseDuration(text, 'en', 'h'), text).toBeUndefined()
})

test('a rate has decimal or binary units', () => {
  const rates = ['5MB', ' 1,5 mb ', '1,500 kB/s', '250000', '500K', '1MiB/s'].map((text) => parseByteRate(text, 'en'))
  expect(rates).toEqual([5e6, 1.5e6, 1.5e6, 250_000, 500_000, 2 ** 20])
  for (const text of ['', 'fast', '5 apples', '-1MB', '5 Mbit/s', '5MB/h', '5iB'])
    expect(parseByteRate(text, 'en'), text).toBeUndefined()
})

test.each(['en', 'de', 'de-AT', 'de-CH', 'fr', 'es', 'sv', 'en-IN', 'ar-EG', 'fa'])(
  '%s reads what it writes',
  (locale) => {
    for (const n of [0, 0.25, 1.125, -1.5, 1250, 1_234_567.125]) {
      expect(parseDecimal(formatDecimal(n, locale), locale)).toBe(n)
      expect(canonicalDecimal(localizeDecimal(String(n), locale), locale)).toBe(String(n))
    }
    for (const n of [0, 0.07, 0.125]) expect(parsePercent(formatPercent(n, locale), locale)).toBe(n)
    for (const n of [0, 50, 1125, 90_000, 2 * msPer.h, 1250 * msPer.d])
      expect(parseDuration(formatDuration(n, locale), locale, 's')).toBe(n)
    for (const n of [0, 999, 1_125_000, 2 ** 20]) expect(parseByteRate(formatByteRate(n, locale), locale)).toBe(n)
  },
)
