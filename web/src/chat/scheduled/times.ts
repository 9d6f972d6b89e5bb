import { language } from '../../ui/language.svelte'

/** An instant, or a time on the user's clock such as `2027-03-01T09:00`, which the server converts. */
export type When = { at: string } | { local_time: string }

export type Preset = 'minutes20' | 'hour' | 'hours3' | 'tomorrow' | 'monday'

const minuteMs = 60_000
const dayMs = 24 * 60 * minuteMs

/** Returns what the clocks in a zone show at an instant, in the format of `<input type="datetime-local">`. */
export function localTime(time: number, timeZone: string): string {
  // Swedish dates have the ISO 8601 order.
  return new Date(time).toLocaleString('sv-SE', { timeZone }).replace(' ', 'T').slice(0, 16)
}

/** Returns 9:00 on the next day, or on the next Monday. It counts dates, so clock changes do not matter. */
export function nextMorning(preset: 'tomorrow' | 'monday', timeZone: string, now = Date.now()): string {
  const today = new Date(localTime(now, timeZone).slice(0, 10))
  const days = preset === 'monday' ? (8 - today.getUTCDay()) % 7 || 7 : 1
  return `${new Date(today.getTime() + days * dayMs).toISOString().slice(0, 10)}T09:00`
}

export function resolvePreset(preset: Preset, timeZone: string, now = Date.now()): When {
  if (preset === 'tomorrow' || preset === 'monday') return { local_time: nextMorning(preset, timeZone, now) }
  return { at: new Date(now + { minutes20: 20, hour: 60, hours3: 180 }[preset] * minuteMs).toISOString() }
}

/** Formats an instant in the user's zone, and names the zone, which can differ from the browser's. */
export function formatDue(at: string, timeZone: string): string {
  const date = new Date(at)
  return date.toLocaleString(language.tag, {
    timeZone,
    weekday: 'short',
    day: 'numeric',
    month: 'short',
    year: date.getFullYear() === new Date().getFullYear() ? undefined : 'numeric',
    hour: 'numeric',
    minute: '2-digit',
    timeZoneName: 'short',
  })
}
