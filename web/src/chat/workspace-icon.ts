import type { Workspace } from './model/types'
import { initialsOf } from './people/initials'

/** Returns the icon that an admin has set, or else the initials of the name, or the start of a one-word name. */
export function iconText({ icon, name }: Pick<Workspace, 'icon' | 'name'>): string {
  if (icon) return icon
  const initials = initialsOf({ displayName: name, label: '' }, 2)
  const [first = '', second = ''] = name.trim()
  return [...initials].length > 1 ? initials : first.toUpperCase() + second
}

/** Returns the hue of an icon. Steps of the golden angle keep any number of icons apart. */
export function iconHue(position: number): number {
  return (185 + position * 137.5) % 360
}
