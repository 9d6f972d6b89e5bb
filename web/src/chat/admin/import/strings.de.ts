import { formatNumber as count } from '../../../ui/language.svelte'
import type { en, Totals } from './strings.en'

const plural = (n: number, one: string, more: string) => `${count(n)} ${n === 1 ? one : more}`

const totals = ({ messages, channels, conversations, newPeople }: Totals) =>
  `${plural(messages, 'neue Nachricht', 'neue Nachrichten')} in ${plural(channels, 'Kanal', 'Kanälen')} und ` +
  `${plural(conversations, 'Unterhaltung', 'Unterhaltungen')} sowie ${plural(newPeople, 'neues Konto', 'neue Konten')}`

export const de: typeof en = {
  ownersOnly: 'Nur Inhaber können einen Export importieren.',
  intro: 'Übernimm die Personen, Kanäle, Direktnachrichten und Dateien deines Teams aus Slack oder Mattermost.',
  steps: [
    'Öffne in den Workspace-Einstellungen von Slack „Daten importieren/exportieren“ und lade einen Export herunter. Für Mattermost erstellst du mit mmctl einen Bulk-Export.',
    'Lade die ZIP-Datei hier hoch, ohne sie zu entpacken. Die JSONL-Datei von Mattermost geht auch, enthält aber keine Anhänge.',
    'Prüfe den Plan. Bis du den Import startest, ändert sich nichts.',
  ],
  chooseFile: 'Export hochladen',
  tooLarge: 'Ist der Export größer als die maximale Dateigröße, bitte den Betreiber des Servers um den Import.',
  keepOpen: 'Lass diesen Tab geöffnet. Du kannst währenddessen chatten und einen unterbrochenen Import fortsetzen.',
  progress: 'Fortschritt des Imports',
  uploading: (sent, size) => `${sent} von ${size} hochgeladen.`,
  reading: 'Der Export wird gelesen …',
  messagesDone: (n, total) => `${count(n)} von ${plural(total, 'Nachricht', 'Nachrichten')} importiert.`,
  filesDone: (n, total) => `Dateien: ${count(n)} von ${count(total)}.`,
  stop: 'Anhalten',
  discard: 'Export verwerfen',
  review: 'Import prüfen',
  slackWorkspace: 'Slack-Workspace',
  slackWorkspaceHint:
    'Dieser Enterprise-Grid-Export enthält mehrere Workspaces. Wenn du hier mehrere importierst, können alle Mitglieder alle öffentlichen Kanäle lesen.',
  team: 'Mattermost-Team',
  teamHint:
    'Dieser Export enthält mehrere Teams. Wenn du hier mehrere importierst, können alle Mitglieder alle öffentlichen Kanäle lesen.',
  choose: 'Auswählen …',
  planned: (t) => `Der Import umfasst ${totals(t)}.`,
  people: 'Personen',
  peopleHint: 'Prüfe, wer die Nachrichten jeder Person erhält. Dieses Konto kann auch ihre Direktnachrichten lesen.',
  findPeople: 'Personen suchen',
  noPeople: 'Keine Personen gefunden',
  outcomes: {
    found: (name) => `Bereits als @${name} importiert`,
    joined: (name) => `Entspricht dem Mitglied @${name}`,
    added: (name) => `Neues Konto @${name}`,
  },
  sameAddress: (names) => `${names} hat dieselbe Adresse`,
  similar: (names) => `Könnte ${names} sein`,
  needsDecision: 'Entscheidung nötig',
  undecided: (n) => `Wähle ein Konto für ${plural(n, 'Person', 'Personen')}, deren Adresse schon ein Mitglied hat.`,
  change: 'Ändern',
  changeMatch: (name) => `Konto für ${name} ändern`,
  account: 'Konto',
  accountHint: (name) => `Dieses Konto erhält die Nachrichten von ${name}, auch die Direktnachrichten.`,
  otherMember: 'Ein anderes Mitglied',
  member: 'Mitglied',
  newAccount: 'Ein neues Konto',
  apply: 'Übernehmen',
  channels: 'Kanäle',
  noChannels: 'Der Export enthält keine Kanäle',
  channelFacts: (messages, members) =>
    `${plural(messages, 'neue Nachricht', 'neue Nachrichten')}, ${plural(members, 'Mitglied', 'Mitglieder')}`,
  takesOver: (old, name, members) =>
    `Der unbenutzte Standardkanal #${old} ${old === name ? 'erhält den importierten Verlauf' : `wird zu #${name}`}. Alle neuen Mitglieder treten ihm bei, er hat dann ${plural(members, 'Mitglied', 'Mitglieder')}.`,
  renamed: (name, product) => `#${name} in ${product}`,
  notes: (product) => `Unterschiede zu ${product}`,
  position: (file, line) => `${file}, Zeile ${line}`,
  skipped: 'Übersprungen',
  adjusted: 'Angepasst',
  files: 'Dateien',
  filesHint: (n) =>
    `Der Export enthält nur Links zu ${plural(n, 'Datei', 'Dateien')}. Lade sie jetzt oder mit einem späteren Import herunter.`,
  downloadFiles: 'Dateien von Slack herunterladen',
  token: 'Slack-Token (optional)',
  tokenHint:
    'Nötig, wenn die Links im Export kein gültiges Token haben. Es braucht den Scope files:read und wird nicht gespeichert.',
  skipFailedFiles: 'Bei wiederholt fehlgeschlagenem Download den Link behalten, statt anzuhalten',
  checkAgain: 'Plan aktualisieren',
  partial: (product) =>
    `Dieser Export ist unvollständig: Die meisten Nachrichten lassen sich nicht importieren, oder es fehlen Kanäle oder Nachrichten eines früheren Imports. Verwende eine unveränderte ZIP-Datei von ${product}. Ein fehlender Kanal kann dort privat geworden sein und bleibt hier öffentlich, bis du ihn privat machst.`,
  allowPartial: 'Den Rest trotzdem importieren',
  start: 'Import starten',
  finished: 'Der Import ist abgeschlossen',
  imported: (t) => `Er umfasste ${totals(t)}.`,
  nextSteps:
    'Lade jetzt dein Team ein. Wenn es Single Sign-on nutzt, richte das zuerst ein, damit niemand ein Passwort braucht.',
  setUpSso: 'Single Sign-on einrichten',
  importAnother: 'Weiteren Export importieren',
}
