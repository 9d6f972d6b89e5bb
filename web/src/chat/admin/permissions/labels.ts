import { language } from '../../../ui/language.svelte'
import { p } from './strings'

const units = Object.entries({ day: 86_400, hour: 3_600, minute: 60 })

export function describeWindow(seconds: number): string {
  if (seconds <= 0) return seconds < 0 ? p.anyTime : p.never
  const [unit, length] = units.find(([, n]) => seconds % n === 0) ?? ['second', 1]
  return p.within((seconds / length).toLocaleString(language.current, { style: 'unit', unit, unitDisplay: 'long' }))
}

/** Returns the label of a permission, or its name in the API if this client does not know it. */
export function permissionLabel(name: string): string {
  const labels: Record<string, string | undefined> = { ...p.actions, edit_window_s: p.editWindow }
  return labels[name] ?? name
}

/** Is like `permissionLabel` for a level or an edit window. */
export function permissionValueLabel(value: string): string {
  const labels: Record<string, string | undefined> = p.levels
  return /^-?\d+$/.test(value) ? describeWindow(Number(value)) : (labels[value] ?? value)
}
