import { bundledStrings } from '../../ui/language.svelte'
import { formatDue } from '../scheduled/times'

const en = {
  chooseTime: 'Choose a time',
  noTime: 'No time recognized yet.',
  pausesUntil: (time: string) => `Pauses notifications until ${time}`,
  paused: (time: string) => `Paused your notifications until ${time}.`,
  reminderSet: (time: string) => `Set a reminder for ${time}.`,
  until: 'Until',
  failed: 'failed',
}

const de: typeof en = {
  chooseTime: 'Zeitpunkt wählen',
  noTime: 'Noch keine Zeitangabe erkannt.',
  pausesUntil: (time) => `Pausiert Benachrichtigungen bis ${time}`,
  paused: (time) => `Deine Benachrichtigungen sind bis ${time} pausiert.`,
  reminderSet: (time) => `Erinnerung für ${time} festgelegt.`,
  until: 'Bis',
  failed: 'fehlgeschlagen',
}

export const timeText = bundledStrings(en, de)

/** The errors of `/remind` and `/dnd`, by code. */
export const germanTimeErrors: Record<string, (...args: string[]) => string> = {
  reminder_for_other_user: () =>
    'Du kannst dich selbst oder einen Kanal erinnern. Plane für eine andere Person eine Direktnachricht.',
  reminder_text_missing: () => 'Die Erinnerung hat keinen Text. Schreibe zum Beispiel: in 20 Minuten Ann anrufen',
  time_incomplete: (words) =>
    `Nur „${words}“ wurde als Zeitangabe verstanden. Schreibe die ganze Angabe an eine Stelle, oder setze den Text der Erinnerung in Anführungszeichen.`,
  time_invalid: (words) => `Den Zeitpunkt „${words}“ gibt es nicht.`,
  time_missing: () =>
    'Es wurde keine Zeitangabe erkannt. Beginne oder beende die Erinnerung zum Beispiel mit „in 20 Minuten“, „morgen um 9“ oder „jeden Montag um 14:30“.',
  time_past: (at, zone) => `${formatDue(at, zone)} liegt in der Vergangenheit. Wähle einen späteren Zeitpunkt.`,
  time_pause_too_long: () => 'Eine Pause darf höchstens ein Jahr dauern. Wähle einen früheren Zeitpunkt.',
  time_repeats_in_other_zone: () =>
    'Eine wiederkehrende Erinnerung folgt der Zeitzone deines Profils. Gib die Uhrzeit in dieser Zeitzone an.',
  time_too_far: (at, zone) =>
    `${formatDue(at, zone)} liegt mehr als 2 Jahre in der Zukunft. Wähle einen früheren Zeitpunkt.`,
  time_wrong_weekday: (words) => `Wochentag und Datum in „${words}“ passen nicht zusammen. Korrigiere eines davon.`,
}
