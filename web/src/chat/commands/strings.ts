import { bundledStrings } from '../../ui/language.svelte'
import { formatDue } from '../scheduled/times'
import { formatList, formatSchedule } from './reminders'
import { timeText } from './time-strings'

/** The usage and description of each built-in command. */
type Descriptions = Record<string, readonly [usage: string, description: string] | undefined>
/** The confirmation for each code of a command's result. */
type Results = Record<string, ((...args: string[]) => string) | undefined>

interface Strings {
  unknown(name: string): string
  usage(syntax: string): string
  /** Without an entry, the server's English text is shown. */
  commands: Descriptions
  results: Results
}

const en: Strings = {
  unknown: (name) =>
    `Nothing was sent, because /${name} isn’t a command. Type / to see the commands, or start with a space to send it as a message.`,
  usage: (syntax) => `Usage: ${syntax}`,
  commands: { search: ['[words]', 'Search messages'] },
  results: {
    dnd_on: (until, zone) => timeText.paused(formatDue(until, zone)),
    reminder_set: (text, at, zone, repeat, channel) =>
      `Set a reminder${channel && ` in ${channel}`} for ${formatSchedule(at, zone, repeat)}: ${text}`,
    reminders: (...list) =>
      `Your reminders:\n${formatList(...list)}To change or delete one, open Scheduled in the sidebar.`,
  },
}

const de: Strings = {
  unknown: (name) =>
    `Es wurde nichts gesendet, weil /${name} kein Befehl ist. Tippe /, um die Befehle zu sehen, oder beginne mit einem Leerzeichen, um den Text als Nachricht zu senden.`,
  usage: (syntax) => `Verwendung: ${syntax}`,
  commands: {
    active: ['', 'Nicht mehr als abwesend erscheinen'],
    archive: ['', 'Diesen Kanal archivieren'],
    away: ['', 'Zwischen abwesend und aktiv wechseln'],
    call: ['', 'Link zu einem neuen Anruf senden'],
    dm: ['@Person [Nachricht]', 'Direktnachricht senden'],
    invite: ['@Person oder @Gruppe … [#Kanal]', 'Personen zu einem Kanal hinzufügen'],
    dnd: ['30 Minuten, bis 17 Uhr oder aus', 'Benachrichtigungen pausieren oder fortsetzen'],
    join: ['#Kanal', 'Einem Kanal beitreten und ihn öffnen'],
    leave: ['', 'Diesen Kanal verlassen oder diese Unterhaltung schließen'],
    me: ['Text', 'Eine Handlung kursiv senden'],
    msg: ['@Person oder #Kanal [Nachricht]', 'Nachricht an eine Person oder einen anderen Kanal senden'],
    mute: ['', 'Stummschaltung dieses Kanals ein- oder ausschalten'],
    remind: ['mich oder #Kanal, wann und was; oder Liste', 'Erinnerung festlegen oder deine Erinnerungen anzeigen'],
    shrug: ['[Nachricht]', String.raw`¯\_(ツ)_/¯ an eine Nachricht anhängen`],
    remove: ['@Person', 'Eine Person aus diesem Kanal entfernen'],
    search: ['[Wörter]', 'Nachrichten durchsuchen'],
    status: ['[:emoji:] Text oder clear', 'Deinen Status festlegen oder löschen'],
    topic: ['Text', 'Das Thema dieses Kanals festlegen'],
  },
  results: {
    active: () => 'Du erscheinst nicht mehr als abwesend.',
    archived: () => 'Der Kanal wurde archiviert.',
    away: () => 'Du erscheinst jetzt als abwesend. Verwende `/away` erneut, wenn du zurück bist.',
    closed: () => 'Die Unterhaltung wurde geschlossen.',
    dnd_off: () => 'Die Pause deiner Benachrichtigungen ist beendet.',
    dnd_on: (until, zone) => timeText.paused(formatDue(until, zone)),
    invited: (users, channel) => `Du hast ${users} zu ${channel} hinzugefügt.`,
    invited_except_guests: (users, channel, guests) =>
      `Du hast ${users} zu ${channel} hinzugefügt, außer ${guests}. Nur Admins können Gäste hinzufügen.`,
    removed: (user) => `Du hast ${user} aus diesem Kanal entfernt.`,
    left: (channel) => `Du hast #${channel} verlassen.`,
    muted: () => 'Diese Unterhaltung ist stummgeschaltet. Verwende `/mute` erneut, um das aufzuheben.',
    no_reminders: () => 'Du hast keine Erinnerungen.',
    reminder_set: (text, at, zone, repeat, channel) =>
      `Erinnerung für ${formatSchedule(at, zone, repeat)}${channel && ` in ${channel}`}: ${text}`,
    reminders: (...list) =>
      `Deine Erinnerungen:\n${formatList(...list)}Unter „Geplant“ in der Seitenleiste kannst du sie ändern oder löschen.`,
    sent: (recipient) => `Deine Nachricht wurde an ${recipient} gesendet.`,
    status_cleared: () => 'Dein Status wurde gelöscht.',
    status_set: () => 'Dein Status wurde geändert.',
    topic_set: () => 'Das Thema wurde geändert.',
    unmuted: () => 'Diese Unterhaltung ist nicht mehr stummgeschaltet.',
  },
}

export const s = bundledStrings(en, de)
