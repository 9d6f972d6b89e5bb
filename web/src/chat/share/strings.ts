import { bundledStrings } from '../../ui/language.svelte'

const en = {
  title: 'Share in Parley',
  hint: 'Choose a conversation. You can edit the message before you send it.',
  workspace: 'Workspace',
  find: 'Find a channel or person',
  noMatch: 'No matching conversation.',
  notReceived: 'Parley didn’t receive the shared content. Share it again, or attach it in a conversation.',
}

const de: typeof en = {
  title: 'In Parley teilen',
  hint: 'Wähle eine Unterhaltung. Du kannst die Nachricht vor dem Senden bearbeiten.',
  workspace: 'Workspace',
  find: 'Kanal oder Person suchen',
  noMatch: 'Keine passende Unterhaltung.',
  notReceived:
    'Parley hat den geteilten Inhalt nicht erhalten. Teile ihn erneut oder hänge ihn in einer Unterhaltung an.',
}

export const s = bundledStrings(en, de)
