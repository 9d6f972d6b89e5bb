import { bundledStrings } from '../../ui/language.svelte'

const en = {
  onlyYou: 'Only visible to you',
  running: (name: string) => `Running /${name}…`,
  offline: (name: string) =>
    `Parley needs a connection to run /${name}. Try again, or start with a space to send it as a message.`,
  noFiles: 'A command can’t have files. Remove them, or start with a space to send it as a message.',
  notHere: 'A command can’t run here. Start with a space to send it as a message.',
  startCall: 'Start a call',
}

const de: typeof en = {
  onlyYou: 'Nur für dich sichtbar',
  running: (name) => `/${name} wird ausgeführt …`,
  offline: (name) =>
    `Für /${name} braucht Parley eine Verbindung. Versuche es erneut, oder beginne mit einem Leerzeichen, um den Text als Nachricht zu senden.`,
  noFiles:
    'Ein Befehl kann keine Dateien enthalten. Entferne sie, oder beginne mit einem Leerzeichen, um den Text als Nachricht zu senden.',
  notHere: 'Hier ist kein Befehl möglich. Beginne mit einem Leerzeichen, um den Text als Nachricht zu senden.',
  startCall: 'Anruf starten',
}

export const commandText = bundledStrings(en, de)
