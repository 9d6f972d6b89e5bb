import { bundledStrings } from '../../../ui/language.svelte'
import type { Table } from '../../../ui/format-table'

const roles = { owner: 'Inhaber', admin: 'Admin', member: 'Mitglied', guest: 'Gast', bot: 'Bot' }
const scopes = {
  '%s with %s': '{1} mit {2:translate}',
  '%s to %s': '{1} mit {2:translate}',
  'no scopes': 'keinem Scope',
  'all scopes': 'allen Scopes',
  'default scopes': 'den Standard-Scopes',
}

const repeats = {
  'repeated by a restore': 'durch eine Wiederherstellung wiederholt',
  'repeated from a retained copy': 'aus einer aufbewahrten Kopie wiederholt',
  '%s, repeated by a restore': '{1:translate}, durch eine Wiederherstellung wiederholt',
  '%s, repeated from a retained copy': '{1:translate}, aus einer aufbewahrten Kopie wiederholt',
}

/** The formats of the entries' details, by action or by its noun. Other details are names or a user's text. */
const de: Record<string, Table | undefined> = {
  user: {
    ...roles,
    ...repeats,
    'as %s': 'als {1:translate}',
    'from %s to %s': 'von {1:translate} zu {2:translate}',
    removed: 'entfernt',
    password: 'Passwort',
    'password and TOTP code': 'Passwort und TOTP-Code',
    'password and recovery code': 'Passwort und Wiederherstellungscode',
    'single sign-on': 'Single Sign-on',
    identity: 'Identität',
    'identity, messages and files': 'Identität, Nachrichten und Dateien',
  },
  'user.set_channels': {},
  user_group: {
    'renamed from @%s': 'früher @{1}',
    'members added: %d': 'hinzugefügte Mitglieder: {1}',
    'members removed: %d': 'entfernte Mitglieder: {1}',
    'renamed from @%s, %s': 'früher @{1}, {2:translate}',
    'members added: %d, %s': 'hinzugefügte Mitglieder: {1}, {2:translate}',
  },
  invitation: {
    ...roles,
    '%s as %s': '{1:translate} als {2:translate}',
    'single-use link': 'einmal verwendbarer Link',
    'reusable link': 'mehrfach verwendbarer Link',
  },
  password: { "with an admin's link": 'mit dem Link eines Admins', 'by email': 'per E-Mail' },
  sso: {
    '%s at %s': '{1} bei {2}',
    '%d links': '{1} Verknüpfungen',
    'client ID %s, join domains %s': 'Client-ID {1}, Domains für den Beitritt {2:translate}',
    '%s, new client secret': '{1}, neues Client-Secret',
    '%s, all addresses trusted': '{1:translate}, allen Adressen wird vertraut',
  },
  ldap: {
    needs_confirmation: 'Bestätigung nötig',
    failed: 'fehlgeschlagen',
    'users: %d created, %d linked, %d updated, %d deactivated, %d reactivated; groups: %d created, %d updated, %d removed':
      'Personen: {1} angelegt, {2} verknüpft, {3} geändert, {4} deaktiviert, {5} reaktiviert; Gruppen: {6} angelegt, {7} geändert, {8} entfernt',
  },
  'channel.delete': { 'imported direct conversation': 'importierte direkte Unterhaltung' },
  'channel.delete_message': { 'message %s of user %s': 'Nachricht {1} der Person {2}' },
  retention: { 'default period': 'Standardfrist', 'keep forever': 'für immer behalten', '%d days': '{1} Tage' },
  emoji: { 'alias for %s': 'Alias für {1}' },
  storage: { '%d bytes': '{1} Bytes' },
  app: scopes,
  bot: { ...scopes, ...repeats },
  webhook: repeats,
  import: {
    'direct conversation': 'direkte Unterhaltung',
    '%d messages': '{1} Nachrichten',
    '%d messages after revision %d': '{1} Nachrichten nach Revision {2}',
  },
  export: {
    'public channels': 'öffentliche Kanäle',
    'all channels and direct messages': 'alle Kanäle und Direktnachrichten',
  },
  service_token: { 'all service tokens': 'alle Service-Tokens' },
  'workspace.rename': { 'default name': 'Standardname' },
  workspace: {
    'forced failover at %s': 'erzwungenes Failover am {1:translate}',
    'restore at %s': 'Wiederherstellung am {1:translate}',
    '%s by %s': '{1} durch {2}',
    '%s; earlier changes may be missing': '{1:translate}; frühere Änderungen könnten fehlen',
    '%s; changes after %s may be missing': '{1:translate}; Änderungen nach {2} könnten fehlen',
    '%s; the operator accepted the loss instead of restoring a backup':
      '{1:translate}; der Betreiber hat den Verlust akzeptiert, statt eine Sicherung wiederherzustellen',
  },
}

export const detailTables = bundledStrings<typeof de>({}, de)
