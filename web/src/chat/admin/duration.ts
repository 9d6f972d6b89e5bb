import { language } from '../../ui/language.svelte'

export const secondsPer = { day: 86_400, hour: 3_600, minute: 60 }

/** Formats a duration in the largest unit that divides it, such as "15 minutes". */
export function formatSeconds(seconds: number): string {
  const [unit, size] = Object.entries(secondsPer).find(([, size]) => seconds % size === 0) ?? ['second', 1]
  return (seconds / size).toLocaleString(language.tag, { style: 'unit', unit, unitDisplay: 'long' })
}
