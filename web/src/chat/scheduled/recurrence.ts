import { bundledStrings, language } from '../../ui/language.svelte'
import { s } from './strings'

type Unit = 'day' | 'week' | 'month' | 'year'

const en = {
  every: (n: number, unit: Unit): string => (n === 1 ? `Every ${unit}` : `Every ${n} ${unit}s`),
  on: 'on',
  weeks: ['the first', 'the second', 'the third', 'the fourth', 'the last'],
  day: (n: string): string => (n === '31' ? 'the last day' : `day ${n}`),
}

const de: typeof en = {
  every: (n, unit) =>
    n === 1
      ? { day: 'Jeden Tag', week: 'Jede Woche', month: 'Jeden Monat', year: 'Jedes Jahr' }[unit]
      : `Alle ${n} ${{ day: 'Tage', week: 'Wochen', month: 'Monate', year: 'Jahre' }[unit]}`,
  on: 'am',
  weeks: ['ersten', 'zweiten', 'dritten', 'vierten', 'letzten'],
  day: (n) => (n === '31' ? 'letzten Tag' : `${n}.`),
}

const words = bundledStrings(en, de)
const weekdays = ['mon', 'tue', 'wed', 'thu', 'fri', 'sat', 'sun']

/** Describes the `repeat` of a reminder, such as `daily` or `weekly;interval=2;days=mon,thu`. */
export function describeRepeat(repeat: string): string {
  if (repeat === 'never' || repeat === 'weekdays') return s.repeats[repeat]
  const rule = new URLSearchParams(repeat.replaceAll(';', '&'))
  const n = Number(rule.get('interval') ?? 1)
  const unit = rule.has('daily') ? 'day' : rule.has('weekly') ? 'week' : n % 12 ? 'month' : 'year'
  // 1 January 2024 was a Monday.
  const names = (rule.get('days')?.split(',') ?? []).map((name) =>
    new Date(2024, 0, 1 + weekdays.indexOf(name)).toLocaleDateString(language.current, { weekday: 'long' }),
  )
  const day = rule.get('day')
  const days = day ? words.day(day) : new Intl.ListFormat(language.current).format(names)
  const every = words.every(unit === 'year' ? n / 12 : n, unit)
  return [every, days && words.on, words.weeks[Number(rule.get('week')) - 1], days].filter(Boolean).join(' ')
}
