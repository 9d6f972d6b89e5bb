import { expect, test } from 'vitest'
import { formats, parseBytes, parseLabels, parseList, formatLabels } from './format'

test('human-readable sizes are parsed', () => {
  expect(parseBytes('5MB')).toBe(5_000_000)
  expect(parseBytes(' 1,5 mb ')).toBe(1_500_000)
  expect(parseBytes('250000')).toBe(250_000)
  expect(parseBytes('500K')).toBe(500_000)
  expect(parseBytes('1MiB/s')).toBe(1 << 20)
  for (const none of ['', 'fast', '5 apples', '-1MB']) expect(parseBytes(none)).toBeUndefined()
})

test('lists and labels round-trip', () => {
  expect(parseList('a:1, b:2,,\nc:3')).toEqual(['a:1', 'b:2', 'c:3'])
  const labels = { rack: 'b', disk: 'a=b' }
  expect(parseLabels(formatLabels(labels))).toEqual(labels)
  expect(parseLabels('')).toEqual({})
})

test('numbers and times are formatted for the locale', () => {
  const [en, de] = [formats('en'), formats('de')]
  expect([en.count('12345'), de.count('12345')]).toEqual(['12,345', '12.345'])
  expect([en.bytes(1500), en.bytes('1500000')]).toEqual(['1.5 kB', '1.5 MB'])
  expect([en.time(0.4), en.time(1500), en.time(120_000), en.time(7.2e6)]).toEqual(['1 ms', '2 s', '2 min', '2 h'])
  expect([en.wait(420), de.wait(2440), en.wait(31_400)]).toEqual(['420 ms', '2,4 s', '31 s'])
  expect([en.when(0), en.when(undefined, 'never')]).toEqual(['–', 'never'])
})
