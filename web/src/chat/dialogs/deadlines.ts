import { toWall } from '../model/time-zone.svelte'
import { t } from '../t'
import { addDays, formatDeadline } from '../time'

const hourMs = 3_600_000

/** Returns an hour on the first Monday after today. */
const nextMonday = (now: number, hour: number) => addDays(now, (8 - toWall(now).getUTCDay()) % 7 || 7, hour)

const presets = {
  halfHour: (now: number) => now + hourMs / 2,
  hour: (now: number) => now + hourMs,
  fourHours: (now: number) => now + 4 * hourMs,
  today: (now: number) => addDays(now, 1),
  thisWeek: (now: number) => nextMonday(now, 0),
  tomorrow: (now: number) => addDays(now, 1, 9),
  nextWeek: (now: number) => nextMonday(now, 9),
}

type Preset = keyof typeof presets

/** Returns the options for when a snooze or status ends. Each value is a preset or a time, where `0` means none. */
export function deadlineOptions(none: string, current: number, longer: readonly Preset[]): [string, string][] {
  const options: [string, string][] = [['0', none]]
  if (current) options.push([String(current), t.until(formatDeadline(current))])
  for (const name of ['halfHour', 'hour', 'fourHours', ...longer] as const) options.push([name, t.deadlines[name]])
  return options
}

/** Converts an option's value to Unix ms. */
export function resolveDeadline(value: string, now = Date.now()): number {
  return value in presets ? presets[value as Preset](now) : Number(value)
}
