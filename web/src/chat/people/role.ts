export type Role = 'owner' | 'admin' | 'member' | 'guest'

/** Returns a user's role, or `bot` for a bot. */
export function roleOf(user: { owner?: boolean; admin?: boolean; guest?: boolean; bot?: boolean }): Role | 'bot' {
  if (user.bot) return 'bot'
  if (user.owner) return 'owner'
  if (user.admin) return 'admin'
  return user.guest ? 'guest' : 'member'
}
