import { bundledStrings } from '../../ui/language.svelte'

const en = {
  title: 'Your data',
  hint: 'Download a ZIP file with your profile, settings, messages, reactions and files. It has nothing from channels that you can no longer read. Admins can see that you exported it.',
  download: 'Export my data',
  started: 'The download has started, and can take several minutes. Your browser shows when it’s complete.',
  busy: 'Other exports are in progress. Try again in a few minutes.',
  failed: 'The download couldn’t start. Reload the page and try again.',
}

const de: typeof en = {
  title: 'Deine Daten',
  hint: 'Lade eine ZIP-Datei mit deinem Profil, deinen Einstellungen, Nachrichten, Reaktionen und Dateien herunter. Sie enthält nichts aus Kanälen, die du nicht mehr lesen kannst. Admins sehen, dass du sie exportiert hast.',
  download: 'Meine Daten exportieren',
  started: 'Der Download hat begonnen und kann einige Minuten dauern. Dein Browser zeigt an, wann er fertig ist.',
  busy: 'Es laufen gerade andere Exporte. Versuche es in ein paar Minuten erneut.',
  failed: 'Der Download konnte nicht starten. Lade die Seite neu und versuche es erneut.',
}

export const s = bundledStrings(en, de)
