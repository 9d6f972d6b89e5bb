import { bundledStrings, formatNumber } from '../../ui/language.svelte'

const en = {
  groupCard: (handle: string) => `User group @${handle}`,
  memberCount: (n: number) => `${formatNumber(n)} ${n === 1 ? 'member' : 'members'}`,
  showMore: 'Show more',
  hint: 'Mention a group’s handle, such as @oncall, to notify its members who are in the channel.',
  groups: 'User groups',
  noGroups: 'No user groups',
  newGroup: 'New group',
  editGroup: (handle: string) => `Edit @${handle}`,
  deleteGroup: (handle: string) => `Delete @${handle}`,
  confirmDelete: 'Mentions of this group will no longer notify anyone. Its members keep their accounts.',
  handle: 'Handle',
  handleHint: 'Letters, digits, periods, hyphens and underscores.',
  description: 'Description',
  slackId: 'ID in Slack (optional)',
  slackIdHint: 'Bots can keep using this ID in their mentions.',
  addMembers: 'Add members',
}

const de: typeof en = {
  groupCard: (handle) => `Benutzergruppe @${handle}`,
  memberCount: (n) => `${formatNumber(n)} ${n === 1 ? 'Mitglied' : 'Mitglieder'}`,
  showMore: 'Mehr anzeigen',
  hint: 'Die Erwähnung einer Gruppe, etwa @oncall, benachrichtigt ihre Mitglieder im Kanal.',
  groups: 'Benutzergruppen',
  noGroups: 'Keine Benutzergruppen',
  newGroup: 'Neue Gruppe',
  editGroup: (handle) => `@${handle} bearbeiten`,
  deleteGroup: (handle) => `@${handle} löschen`,
  confirmDelete:
    'Erwähnungen dieser Gruppe benachrichtigen dann niemanden mehr. Die Konten der Mitglieder bleiben bestehen.',
  handle: 'Kurzname',
  handleHint: 'Buchstaben, Ziffern, Punkte, Bindestriche und Unterstriche.',
  description: 'Beschreibung',
  slackId: 'ID in Slack (optional)',
  slackIdHint: 'Bots können diese ID weiter in Erwähnungen verwenden.',
  addMembers: 'Mitglieder hinzufügen',
}

/** The strings of the group card and the admin page for user groups. */
export const g = bundledStrings(en, de)
