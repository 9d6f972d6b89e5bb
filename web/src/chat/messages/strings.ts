import { bundledStrings } from '../../ui/language.svelte'

const en = {
  others: (n: number) => `${n} others`,
  notIn: (names: string, n: number, channel: string) =>
    `${names} ${n === 1 ? 'is' : 'are'} not in ${channel} and won’t be notified.`,
  nothingToReactTo: 'There is no message to react to.',
  unknownEmoji: (name: string) => `There is no emoji :${name}:. Start with a space to send it as a message.`,
}

const de: typeof en = {
  others: (n) => `${n} weitere Personen`,
  notIn: (names, n, channel) =>
    `${names} ${n === 1 ? 'ist' : 'sind'} nicht in ${channel} und ${n === 1 ? 'wird' : 'werden'} nicht benachrichtigt.`,
  nothingToReactTo: 'Es gibt keine Nachricht, auf die du reagieren kannst.',
  unknownEmoji: (name) =>
    `Es gibt kein Emoji :${name}:. Beginne mit einem Leerzeichen, um den Text als Nachricht zu senden.`,
}

/** The strings of the composer's lazily loaded parts. */
export const s = bundledStrings(en, de)
