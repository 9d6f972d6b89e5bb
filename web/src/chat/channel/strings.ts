import { bundledStrings } from '../../ui/language.svelte'

const en = {
  notices: {
    added: (user: string, channel: string) => `${user} added you to #${channel}.`,
    removed: (user: string, channel: string) => `${user} removed you from #${channel}.`,
    archived: (user: string, channel: string) => `${user} archived #${channel}.`,
  },
  someone: 'Someone',
  view: 'View',
  noNotices: 'No channel updates',
  dismiss: 'Dismiss notice',
  dismissAll: 'Dismiss all',

  bookmarks: 'Bookmarks',
  editBookmark: 'Edit bookmark',
  removeBookmark: 'Remove bookmark',
  confirmRemoveBookmark: (title: string) => `Remove “${title}” for everyone in this channel?`,
  actionsFor: (title: string) => `Actions for ${title}`,
  link: 'Link',
  linkHint: 'An http, https or mailto address. A channel can have 50 bookmarks.',
  title: 'Title',
  titleHint: 'Up to 100 characters. If it is empty, the bookmark shows the address.',

  confirmMakePrivate: (name: string) =>
    `Only the members of #${name} will be able to find it and read its messages and files. This can’t be undone.`,
  madePrivate: (name: string) => `#${name} is now private.`,
}

const de: typeof en = {
  notices: {
    added: (user, channel) => `${user} hat dich zu #${channel} hinzugefügt.`,
    removed: (user, channel) => `${user} hat dich aus #${channel} entfernt.`,
    archived: (user, channel) => `${user} hat #${channel} archiviert.`,
  },
  someone: 'Jemand',
  view: 'Ansehen',
  noNotices: 'Keine Kanaländerungen',
  dismiss: 'Hinweis ausblenden',
  dismissAll: 'Alle ausblenden',

  bookmarks: 'Lesezeichen',
  editBookmark: 'Lesezeichen bearbeiten',
  removeBookmark: 'Lesezeichen entfernen',
  confirmRemoveBookmark: (title) => `„${title}“ für alle in diesem Kanal entfernen?`,
  actionsFor: (title) => `Aktionen für ${title}`,
  link: 'Link',
  linkHint: 'Eine http-, https- oder mailto-Adresse. Ein Kanal kann 50 Lesezeichen haben.',
  title: 'Titel',
  titleHint: 'Bis zu 100 Zeichen. Ohne Titel zeigt das Lesezeichen die Adresse.',

  confirmMakePrivate: (name) =>
    `Nur die Mitglieder von #${name} können den Kanal dann finden und seine Nachrichten und Dateien lesen. Das lässt sich nicht rückgängig machen.`,
  madePrivate: (name) => `#${name} ist jetzt privat.`,
}

/** The strings of the channel features that load on demand. */
export const c = bundledStrings(en, de)
