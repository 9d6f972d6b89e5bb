import { afterEach, expect, test } from 'vitest'
import { resolveDeadline } from './dialogs/deadlines'
import { fromLocalInput, setTimeZone, toLocalInput } from './model/time-zone.svelte'
import { clock, dayOf } from './time'

afterEach(() => setTimeZone(''))

// It is 23:30 on Saturday in Berlin, where clocks go forward that night, and already Sunday in Tokyo.
const now = Date.parse('2027-03-27T22:30:00Z')
const iso = (time: number) => new Date(time).toISOString().slice(0, 16)

test.for([
  ['Europe/Berlin', '2027-03-27', '2027-03-28T07:00', '2027-03-27T23:00', '2027-03-29T07:00'],
  ['Asia/Tokyo', '2027-03-28', '2027-03-29T00:00', '2027-03-28T15:00', '2027-03-29T00:00'],
  ['America/St_Johns', '2027-03-27', '2027-03-28T11:30', '2027-03-28T02:30', '2027-03-29T11:30'],
] as const)('a pause or a status ends by the profile’s zone %s', ([zone, today, ...ends]) => {
  setTimeZone(zone)
  expect(dayOf(now)).toBe(today)
  expect(['tomorrow', 'today', 'nextWeek'].map((preset) => iso(resolveDeadline(preset, now)))).toEqual(ends)
  expect(clock(resolveDeadline('tomorrow', now))).toMatch(/^9:00/)
})

test('a typed time is read in that zone, also around a clock change', () => {
  setTimeZone('Europe/Berlin')
  expect(iso(fromLocalInput('2027-03-28T02:30'))).toBe('2027-03-28T01:30') // skipped
  expect(iso(fromLocalInput('2027-10-31T02:30'))).toBe('2027-10-31T00:30') // repeated
  expect(toLocalInput(fromLocalInput('0002-01-01T10:00'))).toBe('0002-01-01T10:00') // a partly typed year
  expect(fromLocalInput('T00:00')).toBeNaN()
  expect(toLocalInput(NaN)).toBe('')
})

test('the device’s zone applies if the browser does not know the profile’s', () => {
  setTimeZone('Mars/Olympus')
  expect(fromLocalInput('2027-03-01T09:00')).toBe(new Date(2027, 2, 1, 9).getTime())
})
