import { bundledStrings } from '../../ui/language.svelte'

const en = {
  onlyYou: 'Only visible to you',
  running: (name: string) => `Running /${name}…`,
  cannotCheck: (name: string) =>
    `Parley can’t check whether /${name} is a command. Try again, or start with a space to send it as a message.`,
}

const de: typeof en = {
  onlyYou: 'Nur für dich sichtbar',
  running: (name) => `/${name} wird ausgeführt …`,
  cannotCheck: (name) =>
    `Parley kann nicht prüfen, ob /${name} ein Befehl ist. Versuche es erneut, oder beginne mit einem Leerzeichen, um den Text als Nachricht zu senden.`,
}

export const commandText = bundledStrings(en, de)
