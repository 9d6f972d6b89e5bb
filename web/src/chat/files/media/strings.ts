import { bundledStrings } from '../../../ui/language.svelte'

const en = {
  play: 'Play',
  playNamed: (name: string) => `Play ${name}`,
  animation: 'Animation',
  firstLines: (name: string) => `First lines of ${name}`,
}

const de: typeof en = {
  play: 'Abspielen',
  playNamed: (name) => `${name} abspielen`,
  animation: 'Animation',
  firstLines: (name) => `Erste Zeilen von ${name}`,
}

/** The strings of players and previews. */
export const s = bundledStrings(en, de)
