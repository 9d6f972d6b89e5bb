import type { User } from '../model/types'

/** Returns the first letter or digit of up to `count` words of the user's name. */
export function initialsOf(user: Pick<User, 'displayName' | 'label'>, count: number): string {
  // The label of a user with a display name can end with the username.
  const words = (user.displayName || user.label).split(/[\s._-]+/)
  const letters = words.flatMap((word) => word.match(/\p{L}|\p{N}/u) ?? [])
  return letters.slice(0, count).join('').toLocaleUpperCase()
}
