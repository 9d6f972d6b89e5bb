import table from './de.json'

const unavailable = 'Der Server ist vorübergehend nicht verfügbar. Versuche es gleich erneut.'

/** The errors of these kinds describe the server's internals, and the remedy is the same for all. */
const byKind: Record<string, string | undefined> = {
  unavailable,
  moved: unavailable,
  unknown: 'Der Server hat die Änderung nicht bestätigt. Prüfe vor einem neuen Versuch, ob sie wirksam wurde.',
  exhausted: 'Der Server ist ausgelastet. Versuche es gleich erneut.',
  full: 'Der Server hat keinen Speicherplatz mehr. Informiere den Betreiber.',
  internal: 'Auf dem Server ist ein Fehler aufgetreten. Informiere den Betreiber, wenn es dabei bleibt.',
}

export const de = {
  table,
  other: (text: string, kind = '') => byKind[kind] ?? `Der Server meldet: ${text}`,
}
