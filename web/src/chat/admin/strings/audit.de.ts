import type * as en from './audit.en'

export const categories: typeof en.categories = {
  user: 'Mitglieder',
  command: 'Slash-Befehle',
  sso: 'Single Sign-on',
  export: 'Exporte',
}

export const auditActions: typeof en.auditActions = {
  'user.create': (actor, target) => `${actor} hat ${target} hinzugefügt`,
}
