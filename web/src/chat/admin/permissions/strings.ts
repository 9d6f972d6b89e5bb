import { bundledStrings } from '../../../ui/language.svelte'
import type { Action } from '../../model/permissions'

const hints: Partial<Record<Action, string>> = {
  notify_everyone: 'Other users’ messages with these mentions are refused. Bots and webhooks count as members.',
  invite:
    'Members can invite only new people, and can’t choose a role or channels. Changing this to admins revokes their pending invitations.',
  manage_emoji: 'Members can delete only the emoji that they added.',
}

const en = {
  sections: { channels: 'Channels', messages: 'Messages', workspace: 'Workspace' },
  actions: {
    create_public_channels: 'Create public channels',
    create_private_channels: 'Create private channels',
    archive_channels: 'Archive and unarchive channels',
    change_topics: 'Change topics and bookmarks',
    notify_everyone: 'Use @channel, @here and @everyone',
    invite: 'Invite people',
    manage_emoji: 'Manage custom emoji',
    manage_groups: 'Manage user groups',
  },
  hints,
  levels: {
    everyone: 'Everyone, including guests',
    members: 'Members and admins',
    creator: 'The channel’s creator and admins',
    admins: 'Only admins',
  },
  editWindow: 'Edit messages',
  editWindowHint: 'This also applies to admins and bots. Authors can always delete their messages.',
  anyTime: 'At any time',
  never: 'Never',
  within: (duration: string) => `Up to ${duration} after posting`,
  saved: 'Permissions saved',
}

const de: typeof en = {
  sections: { channels: 'Kanäle', messages: 'Nachrichten', workspace: 'Workspace' },
  actions: {
    create_public_channels: 'Öffentliche Kanäle erstellen',
    create_private_channels: 'Private Kanäle erstellen',
    archive_channels: 'Kanäle archivieren und wiederherstellen',
    change_topics: 'Themen und Lesezeichen ändern',
    notify_everyone: '@channel, @here und @everyone verwenden',
    invite: 'Personen einladen',
    manage_emoji: 'Eigene Emoji verwalten',
    manage_groups: 'Benutzergruppen verwalten',
  },
  hints: {
    notify_everyone:
      'Nachrichten anderer Personen mit diesen Erwähnungen werden abgelehnt. Bots und Webhooks gelten als Mitglieder.',
    invite:
      'Mitglieder können nur neue Personen einladen und weder Rolle noch Kanäle wählen. Der Wechsel zu Admins widerruft ihre offenen Einladungen.',
    manage_emoji: 'Mitglieder können nur die Emoji löschen, die sie hinzugefügt haben.',
  },
  levels: {
    everyone: 'Alle, auch Gäste',
    members: 'Mitglieder und Admins',
    creator: 'Wer den Kanal erstellt hat, und Admins',
    admins: 'Nur Admins',
  },
  editWindow: 'Nachrichten bearbeiten',
  editWindowHint: 'Das gilt auch für Admins und Bots. Eigene Nachrichten lassen sich immer löschen.',
  anyTime: 'Jederzeit',
  never: 'Nie',
  within: (duration) => `Bis ${duration} nach dem Senden`,
  saved: 'Berechtigungen gespeichert',
}

export const p = bundledStrings(en, de)
