const minuteMs = 60_000
const dayMs = 24 * 60 * minuteMs

let chosen = $state.raw<{ readonly name: string; readonly offsets: Intl.DateTimeFormat }>()

export function browserTimeZone(): string {
  return Intl.DateTimeFormat().resolvedOptions().timeZone
}

/** Sets the zone in which the user reads and enters all times. An empty or unknown name selects the device's zone. */
export function setTimeZone(name: string): void {
  try {
    chosen = { name, offsets: new Intl.DateTimeFormat('en', { timeZone: name, timeZoneName: 'longOffset' }) }
  } catch {
    chosen = undefined
  }
}

/** Returns the name of that zone, or undefined for the device's. */
export function timeZone(): string | undefined {
  return chosen?.name
}

function offsetAt(time: number): number {
  if (!chosen) return Math.round(-new Date(time).getTimezoneOffset() * minuteMs)
  const [, sign, hours = 0, minutes = 0, seconds = 0] =
    /GMT(.)(\d+):(\d+)(?::(\d+))?/.exec(chosen.offsets.format(time)) ?? []
  return (sign === '+' ? 1000 : -1000) * (Number(hours) * 3600 + Number(minutes) * 60 + Number(seconds))
}

/** Returns a date whose UTC fields are what the user's clock shows at a time. */
export function toWall(time: number): Date {
  return new Date(Number.isNaN(new Date(time).getTime()) ? NaN : time + offsetAt(time))
}

/** Is the inverse of `toWall`. Like `Date`, it moves a skipped time forward, and takes the first of a repeated one. */
export function fromWall(wall: number): number {
  if (Number.isNaN(wall)) return NaN
  const [before, after] = [offsetAt(wall - dayMs), offsetAt(wall + dayMs)]
  return wall - ([before, after].find((offset) => offsetAt(wall - offset) === offset) ?? before)
}

/** Returns the user's date and time in the format of `<input type="datetime-local">`, or '' for an invalid time. */
export function toLocalInput(time: number): string {
  const wall = toWall(time)
  return Number.isNaN(wall.getTime()) ? '' : wall.toISOString().slice(0, -8)
}

/** Is the inverse of `toLocalInput`. It returns NaN for an incomplete value. */
export function fromLocalInput(value: string): number {
  return fromWall(/^\d{4}-\d\d-\d\dT/.test(value) ? Date.parse(`${value}Z`) : NaN)
}
