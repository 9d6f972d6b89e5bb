import { bundledStrings } from '../../ui/language.svelte'
import { germanTimeErrors } from './time-strings'

/** The message for each code of a built-in command's error. Without an entry, the server's English text is shown. */
type Errors = Record<string, ((...args: string[]) => string) | undefined>

const de: Errors = {
  ambiguous_user: (name, a, b) => `„${name}“ kann @${a} oder @${b} sein. Verwende den Benutzernamen.`,
  archive_denied: () => 'Du darfst diesen Kanal nicht archivieren. Wende dich an einen Admin.',
  channel_archived: (name) => `#${name} ist archiviert.`,
  channel_only: (name) => `/${name} betrifft den ganzen Kanal. Verwende den Befehl außerhalb des Threads.`,
  direct_conversation: () => 'Das ist in einer direkten Unterhaltung nicht möglich.',
  group_empty: () => 'Die Gruppe hat keine aktiven Mitglieder, die du hinzufügen kannst.',
  guest_denied: (name) => `Gäste können /${name} nicht verwenden. Wende dich an einen Admin.`,
  invite_denied: () => 'Nur Mitglieder des Kanals können Personen hinzufügen, und nur Admins können Gäste hinzufügen.',
  join_denied: () => 'Du darfst diesem Kanal nicht beitreten.',
  no_channel: (name) => `Es gibt keinen Kanal #${name}, den du sehen kannst.`,
  no_user: (name) => `Keine Person heißt „${name}“. Tippe @ und wähle aus der Liste.`,
  not_member: (name) => `@${name} ist nicht in diesem Kanal.`,
  post_denied: () => 'Es wurde nichts gesendet, weil du dort kein Mitglied bist oder nicht schreiben darfst.',
  remove_denied: () => 'Nur Admins können diese Person aus dem Kanal entfernen.',
  remove_self: () => 'Verwende /leave, um diesen Kanal zu verlassen.',
  too_many_invitees: (max) => `/invite fügt höchstens ${max} Personen auf einmal hinzu.`,
  topic_denied: () => 'Du darfst das Thema dieses Kanals nicht ändern. Wende dich an einen Admin.',
  status_too_long: (max, length) => `Ein Status darf höchstens ${max} Zeichen haben. Dieser hat ${length}.`,
  ...germanTimeErrors,
}

export const errorText = bundledStrings<Errors>({}, de)
