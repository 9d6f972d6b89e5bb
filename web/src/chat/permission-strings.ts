import { bundledStrings } from '../ui/language.svelte'

const en = {
  noMention: (mention: string) => `You can’t use ${mention} in this workspace. Remove it to send your message.`,
  editWindowClosed: 'The time limit for editing this message has passed.',
  onlyPublic: 'Only admins can create private channels.',
  onlyPrivate: 'Only admins can create public channels.',
  invitations: 'Your invitations',
  groups: 'Manage user groups',
  topicBy: (name: string) => `Topic set by ${name}`,
}

const de: typeof en = {
  noMention: (mention) => `Du darfst ${mention} in diesem Workspace nicht verwenden. Entferne es, um zu senden.`,
  editWindowClosed: 'Die Frist zum Bearbeiten dieser Nachricht ist abgelaufen.',
  onlyPublic: 'Nur Admins können private Kanäle erstellen.',
  onlyPrivate: 'Nur Admins können öffentliche Kanäle erstellen.',
  invitations: 'Deine Einladungen',
  groups: 'Benutzergruppen verwalten',
  topicBy: (name) => `Thema festgelegt von ${name}`,
}

export const permissionText = bundledStrings(en, de)
