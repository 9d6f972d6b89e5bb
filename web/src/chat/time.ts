import { createSubscriber } from 'svelte/reactivity'
import { language } from '../ui/language.svelte'
import { fromWall, timeZone, toLocalInput, toWall } from './model/time-zone.svelte'

const pollMs = 10_000

/**
 * Returns a reactive `Date.now` that updates its readers whenever `period` changes. It polls, because a single long
 * timer would fire late after the device sleeps or changes its time zone.
 */
function reactiveClock(period: (time: number) => unknown): () => number {
  const subscribe = createSubscriber((update) => {
    let last = period(Date.now())
    const timer = setInterval(() => {
      const current = period(Date.now())
      if (current !== last) update()
      last = current
    }, pollMs)
    return () => clearInterval(timer)
  })
  return () => {
    subscribe()
    return Date.now()
  }
}

export const nowByDay = reactiveClock(dayOf)
export const nowByMinute = reactiveClock((time) => Math.floor(time / 60_000))

/** Returns a full hour on the local date `days` after `time`. Days around a clock change are not 24 hours long. */
export function addDays(time: number, days: number, hour = 0): number {
  const wall = toWall(time)
  return fromWall(Date.UTC(wall.getUTCFullYear(), wall.getUTCMonth(), wall.getUTCDate() + days, hour))
}

/** Returns a format function that caches one Intl formatter per locale and zone, because creating them is expensive. */
function format(options: Intl.DateTimeFormatOptions): (time: number) => string {
  const cache = new Map<string, Intl.DateTimeFormat>()
  return (time) => {
    const key = `${language.tag} ${timeZone()}`
    let known = cache.get(key)
    if (!known) cache.set(key, (known = new Intl.DateTimeFormat(language.tag, { ...options, timeZone: timeZone() })))
    return known.format(time)
  }
}

const hour = format({ hour: 'numeric', minute: '2-digit' })
const full = format({ dateStyle: 'full', timeStyle: 'short' })
const day = format({ day: 'numeric', month: 'short' })
const dayWithYear = format({ day: 'numeric', month: 'short', year: 'numeric' })
const longDay = format({ weekday: 'long', day: 'numeric', month: 'long' })
const longDayWithYear = format({ weekday: 'long', day: 'numeric', month: 'long', year: 'numeric' })

const sameYear = (a: number, b: number) => toWall(a).getUTCFullYear() === toWall(b).getUTCFullYear()

/** Returns the date in the user's time zone, such as `2026-03-01`. */
export function dayOf(time: number): string {
  return toLocalInput(time).slice(0, 10)
}

export function clock(time: number): string {
  return hour(time)
}

/** Returns "Today", "Yesterday" or the date, omitting the current year. */
export function dayName(time: number, now = nowByDay()): string {
  for (const ago of [0, 1]) {
    if (dayOf(time) !== dayOf(addDays(now, -ago))) continue
    const word = new Intl.RelativeTimeFormat(language.current, { numeric: 'auto' }).format(-ago, 'day')
    return word.charAt(0).toUpperCase() + word.slice(1)
  }
  return sameYear(time, now) ? longDay(time) : longDayWithYear(time)
}

/** Returns the full date and time, for tooltips and screen readers. */
export function formatFull(time: number): string {
  return full(time)
}

/** Returns the time for a timestamp from today, and the date otherwise. */
export function formatShort(time: number, now = nowByDay()): string {
  if (dayOf(time) === dayOf(now)) return clock(time)
  return sameYear(time, now) ? day(time) : dayWithYear(time)
}

/** Returns the date and the time, for a message that has no date heading above it. */
export function formatDated(time: number): string {
  return `${dayOf(time) === dayOf(nowByDay()) ? dayName(time) : formatShort(time)}, ${clock(time)}`
}

/** Formats the end of a snooze or status. It includes the date unless that is today. */
export function formatDeadline(time: number): string {
  return dayOf(time) === dayOf(nowByDay()) ? clock(time) : `${formatShort(time)}, ${clock(time)}`
}

/** Returns the current time in an IANA time zone, or '' if the browser does not know the zone. */
export function clockIn(zone: string): string {
  try {
    return new Date(nowByMinute()).toLocaleTimeString(language.tag, { timeStyle: 'short', timeZone: zone })
  } catch {
    return ''
  }
}
