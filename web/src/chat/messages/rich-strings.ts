import { bundledStrings } from '../../ui/language.svelte'

const en = {
  image: 'Image',
  imageNamed: (label: string) => `Image: ${label}`,
  imageHint: 'Parley has no copy of this image. Open it in a new tab.',
  states: {
    info: 'Information',
    warning: 'Warning',
    error: 'Error',
    success: 'Success',
    pending: 'Pending',
    in_progress: 'In progress',
    complete: 'Complete',
  },
  table: 'Table',
  interactive: 'This bot can’t receive responses, so only its link buttons work.',
  unsupported: (name: string) => `Parley can’t fully display this “${name}” block.`,
}

const de: typeof en = {
  image: 'Bild',
  imageNamed: (label) => `Bild: ${label}`,
  imageHint: 'Parley hat keine Kopie dieses Bildes. Öffne es in einem neuen Tab.',
  states: {
    info: 'Information',
    warning: 'Warnung',
    error: 'Fehler',
    success: 'Erfolg',
    pending: 'Ausstehend',
    in_progress: 'In Arbeit',
    complete: 'Abgeschlossen',
  },
  table: 'Tabelle',
  interactive: 'Dieser Bot kann keine Antworten empfangen, daher funktionieren nur Link-Schaltflächen.',
  unsupported: (name) => `Parley kann diesen Block vom Typ „${name}“ nicht vollständig anzeigen.`,
}

/** The strings of rich messages. */
export const s = bundledStrings(en, de)
