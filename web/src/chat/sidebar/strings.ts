import { bundledStrings, formatNumber } from '../../ui/language.svelte'

const en = {
  markRead: 'Mark as read',
  markReadIn: (name: string) => `Mark as read: ${name}`,
  moveTo: (section: string) => `Move to ${section}`,
  moveToNew: 'Move to a new section',
  removeFrom: (section: string) => `Remove from ${section}`,
  newSection: 'New section',
  renameSection: 'Rename section',
  deleteSection: 'Delete section',
  confirmDelete: (name: string) => `Delete “${name}”? Its conversations return to Channels and Direct messages.`,
  sortByActivity: 'Sort by recent activity',
  moveUp: 'Move up',
  moveDown: 'Move down',
  noUnreads: 'You’re all caught up',
  noUnreadsHint: 'Unread messages appear here, except those of muted conversations.',
  earlierUnread: (n: number) => `Open to read ${formatNumber(n)} more`,
  noDrafts: 'No drafts',
  noDraftsHint: 'Messages that you start and don’t send appear here, on all your devices.',
  deleteDraft: 'Delete draft',
  confirmDeleteDraft: (place: string) => `Delete your draft for ${place} on all your devices?`,
  localDraft:
    'Only on this device. Either another device has a different draft, or this one exceeds the limits of 7,000 bytes and 200 drafts.',
  noReactions: 'No reactions yet',
  noReactionsHint: 'When someone reacts to one of your messages, it appears here.',
  andOthers: (n: number) => (n === 1 ? '1 other' : `${formatNumber(n)} others`),
  sound: 'Play a sound',
  soundHint: 'For messages that notify you while Parley is open, unless you are reading that conversation.',
  keyMarkRead: 'Mark this conversation as read',
  keyRegions: 'Next part of the page',
  keyRows: 'Previous or next sidebar item',
  keyMenu: 'Menu of a sidebar item',
}

const de: typeof en = {
  markRead: 'Als gelesen markieren',
  markReadIn: (name) => `Als gelesen markieren: ${name}`,
  moveTo: (section) => `Nach ${section} verschieben`,
  moveToNew: 'In neuen Abschnitt verschieben',
  removeFrom: (section) => `Aus ${section} entfernen`,
  newSection: 'Neuer Abschnitt',
  renameSection: 'Abschnitt umbenennen',
  deleteSection: 'Abschnitt löschen',
  confirmDelete: (name) =>
    `„${name}“ löschen? Die Unterhaltungen stehen dann wieder unter Kanäle und Direktnachrichten.`,
  sortByActivity: 'Nach letzter Aktivität sortieren',
  moveUp: 'Nach oben',
  moveDown: 'Nach unten',
  noUnreads: 'Alles gelesen',
  noUnreadsHint: 'Hier erscheinen ungelesene Nachrichten, außer aus stummgeschalteten Unterhaltungen.',
  earlierUnread: (n) => `Öffnen und ${formatNumber(n)} weitere lesen`,
  noDrafts: 'Keine Entwürfe',
  noDraftsHint: 'Nachrichten, die du beginnst und nicht sendest, erscheinen hier auf all deinen Geräten.',
  deleteDraft: 'Entwurf löschen',
  confirmDeleteDraft: (place) => `Deinen Entwurf für ${place} auf all deinen Geräten löschen?`,
  localDraft:
    'Nur auf diesem Gerät. Entweder hat ein anderes Gerät einen anderen Entwurf, oder dieser überschreitet die Grenzen von 7.000 Bytes und 200 Entwürfen.',
  noReactions: 'Noch keine Reaktionen',
  noReactionsHint: 'Wenn jemand auf eine deiner Nachrichten reagiert, erscheint sie hier.',
  andOthers: (n) => `${formatNumber(n)} weitere`,
  sound: 'Ton abspielen',
  soundHint:
    'Bei Nachrichten, die dich benachrichtigen, während Parley geöffnet ist und du die Unterhaltung nicht liest.',
  keyMarkRead: 'Diese Unterhaltung als gelesen markieren',
  keyRegions: 'Nächster Bereich der Seite',
  keyRows: 'Voriger oder nächster Eintrag der Seitenleiste',
  keyMenu: 'Menü eines Eintrags der Seitenleiste',
}

/** The strings of the sidebar's menus, views and settings, which load on demand. */
export const s = bundledStrings(en, de)
