import { expect, test } from 'vitest'
import { formats, parseLabels, parseList, formatLabels } from './format'

test('settings are not rounded', () => {
  const { setting } = formats('en')
  const texts = [setting.decimal(0.25), setting.percent(0.125), setting.duration(1500), setting.byteRate('1250000')]
  expect(texts).toEqual(['0.25', '12.5%', '1.5 s', '1.25 MB/s'])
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
