import { expect, test } from 'vitest'
import { localTime, resolvePreset } from './times'

// It is 23:30 on Saturday in Berlin, where clocks go forward that night, and already Sunday in Tokyo.
const now = Date.parse('2027-03-27T22:30:00Z')

test('presets follow the date in the user’s time zone', () => {
  expect(localTime(now, 'Europe/Berlin')).toBe('2027-03-27T23:30')
  expect(resolvePreset('tomorrow', 'Europe/Berlin', now)).toEqual({ local_time: '2027-03-28T09:00' })
  expect(resolvePreset('tomorrow', 'Asia/Tokyo', now)).toEqual({ local_time: '2027-03-29T09:00' })
  expect(resolvePreset('monday', 'Asia/Tokyo', now)).toEqual({ local_time: '2027-03-29T09:00' })
  expect(resolvePreset('monday', 'Asia/Tokyo', now + 86_400_000)).toEqual({ local_time: '2027-04-05T09:00' })
})

test('a delay is elapsed time, also across a clock change', () => {
  expect(resolvePreset('hours3', 'Europe/Berlin', now)).toEqual({ at: '2027-03-28T01:30:00.000Z' })
})
