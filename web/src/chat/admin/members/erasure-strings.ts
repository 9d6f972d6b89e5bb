import { bundledStrings, formatNumber } from '../../../ui/language.svelte'

const count = (n: number, one: string, many: string) => `${formatNumber(n)} ${n === 1 ? one : many}`

const en = {
  erase: 'Erase account',
  erased: 'Erased',
  status: 'Erasure status',
  title: (name: string) => `Erase ${name}`,
  identity:
    'This permanently erases the name, profile, email addresses, sign-in methods, sessions, drafts and scheduled messages of this account.',
  remains: 'What other people wrote stays, even if it names this person. Backups keep the data until they expire.',
  counting: 'Counting messages and files',
  amount: (messages: number, files: number) =>
    `${count(messages, 'message', 'messages')} and ${count(files, 'file', 'files')}`,
  content: 'Also delete their messages and files',
  contentHint: 'Otherwise, they stay under the name “Deleted user”.',
  deleteContent: 'Delete messages and files',
  confirm: (name: string) => `Type ${name} to confirm`,
  irreversible: 'This can’t be undone.',
  progress: 'Erasure progress',
  running: 'The identity is erased. The rest continues even if you close this dialog.',
  complete: 'The erasure is complete.',
  deleted: (amount: string) => `Deleted: ${amount}`,
  kept: 'The messages and files stay under the name “Deleted user”.',
}

const de: typeof en = {
  erase: 'Konto löschen',
  erased: 'Gelöscht',
  status: 'Status der Löschung',
  title: (name) => `${name} löschen`,
  identity:
    'Name, Profil, E-Mail-Adressen, Anmeldemethoden, Sitzungen, Entwürfe und geplante Nachrichten dieses Kontos werden endgültig gelöscht.',
  remains:
    'Was andere geschrieben haben, bleibt erhalten, auch wenn es diese Person nennt. Backups enthalten die Daten, bis sie ablaufen.',
  counting: 'Nachrichten und Dateien werden gezählt',
  amount: (messages, files) => `${count(messages, 'Nachricht', 'Nachrichten')} und ${count(files, 'Datei', 'Dateien')}`,
  content: 'Auch Nachrichten und Dateien löschen',
  contentHint: 'Sonst bleiben sie unter dem Namen „Gelöschte Person“ erhalten.',
  deleteContent: 'Nachrichten und Dateien löschen',
  confirm: (name) => `Gib zur Bestätigung ${name} ein`,
  irreversible: 'Das lässt sich nicht rückgängig machen.',
  progress: 'Fortschritt der Löschung',
  running: 'Die Identität ist gelöscht. Der Rest läuft weiter, auch wenn du diesen Dialog schließt.',
  complete: 'Die Löschung ist abgeschlossen.',
  deleted: (amount) => `Gelöscht: ${amount}`,
  kept: 'Die Nachrichten und Dateien bleiben unter dem Namen „Gelöschte Person“ erhalten.',
}

export const erasureText = bundledStrings(en, de)
