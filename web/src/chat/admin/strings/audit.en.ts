export type Sentence = (actor: string, target: string) => string

/** The categories of the audit log, by the noun of their actions. */
export const categories = {
  user: 'Members',
  command: 'Slash commands',
  sso: 'Single sign-on',
  export: 'Exports',
}

export const auditActions = {
  'user.create': (actor, target) => `${actor} added ${target}`,
} satisfies Record<string, Sentence>
