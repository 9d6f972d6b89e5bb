import { bundledStrings } from '../../ui/language.svelte'

const en = {
  image: 'Image',
  imageNamed: (label: string) => `Image: ${label}`,
  imageHint: 'Parley doesn’t load images from other sites. Open this one in a new tab.',
  table: 'Table',
  interactive: 'Only link buttons work in Parley. Other controls can’t send a response to the app.',
  unsupported: (name: string) => `Parley can’t fully display this “${name}” block.`,
}

const de: typeof en = {
  image: 'Bild',
  imageNamed: (label) => `Bild: ${label}`,
  imageHint: 'Parley lädt keine Bilder von anderen Websites. Öffne dieses in einem neuen Tab.',
  table: 'Tabelle',
  interactive: 'In Parley funktionieren nur Link-Schaltflächen. Andere Elemente können der App nicht antworten.',
  unsupported: (name) => `Parley kann diesen Block vom Typ „${name}“ nicht vollständig anzeigen.`,
}

/** The strings of rich messages. */
export const s = bundledStrings(en, de)
