import { formatByteRate, formatDecimal, formatDuration, formatPercent } from '../../ui/values'
import type { Digits } from '../api/types'

/** Returns number and time formatters for a locale. */
export function formats(language: string) {
  const whole = new Intl.NumberFormat(language, { maximumFractionDigits: 0 })
  const one = new Intl.NumberFormat(language, { maximumFractionDigits: 1 })
  const percent = new Intl.NumberFormat(language, { style: 'percent', maximumFractionDigits: 0 })
  const clock = new Intl.DateTimeFormat(language, { hour: '2-digit', minute: '2-digit' })
  const day = new Intl.DateTimeFormat(language, { dateStyle: 'medium', timeStyle: 'short' })
  const exact = new Intl.DateTimeFormat(language, { dateStyle: 'medium', timeStyle: 'long' })
  /** Formats a duration, rounded to a suitable unit. */
  const time = (ms: number) => {
    if (ms < 1000) return `${whole.format(Math.max(1, ms))} ms`
    if (ms < 90_000) return `${whole.format(ms / 1000)} s`
    if (ms < 90 * 60_000) return `${whole.format(ms / 60_000)} min`
    return `${one.format(ms / 3_600_000)} h`
  }
  return {
    clock: (ms: number) => clock.format(new Date(ms)),
    count: (n: number | Digits | undefined) => whole.format(Number(n ?? 0)),
    rate: (n: number | undefined) => one.format(n ?? 0),
    percent: (share: number) => percent.format(share),
    /** Formats a setting, which unlike a measurement must not be rounded. */
    setting: {
      decimal: (n: number) => formatDecimal(n, language),
      percent: (share: number) => formatPercent(share, language),
      duration: (ms: number) => formatDuration(ms, language),
      byteRate: (n: number | Digits) => formatByteRate(Number(n), language),
    },
    /** Formats a timestamp, omitting the date if it is today. */
    when: (us: Digits | number | undefined, none = '–') => {
      const ms = Number(us ?? 0) / 1000
      if (!ms) return none
      const at = new Date(ms)
      return at.toDateString() === new Date().toDateString() ? clock.format(at) : day.format(at)
    },
    exact: (us: Digits | number | undefined) => (Number(us ?? 0) ? exact.format(new Date(Number(us) / 1000)) : '–'),
    time,
    /** Formats how long users waited, to a tenth of a second if that is short. */
    wait: (ms: number) => (ms >= 1000 && ms < 10_000 ? `${one.format(ms / 1000)} s` : time(ms)),
    bytes: (n: number | Digits | undefined) => {
      let size = Number(n ?? 0)
      for (const unit of ['B', 'kB', 'MB', 'GB']) {
        if (size < 1000) return `${one.format(size)} ${unit}`
        size /= 1000
      }
      return `${one.format(size)} TB`
    },
  }
}

export type Formats = ReturnType<typeof formats>

/** Parses a list separated by commas or newlines. */
export const parseList = (text: string, by = /[,\n]/) =>
  text
    .split(by)
    .map((s) => s.trim())
    .filter(Boolean)

/** Parses labels such as rack=b. */
export const parseLabels = (text: string) =>
  Object.fromEntries(
    parseList(text).map((pair) => {
      const at = pair.indexOf('=')
      return at < 0 ? [pair, ''] : [pair.slice(0, at).trim(), pair.slice(at + 1).trim()]
    }),
  )

export const formatLabels = (labels: Record<string, string> | undefined) =>
  Object.entries(labels ?? {})
    .map(([key, value]) => `${key}=${value}`)
    .join(', ')
