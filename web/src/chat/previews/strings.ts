import { bundledStrings } from '../../ui/language.svelte'

const en = {
  previewOf: (title: string) => `Preview: ${title}`,
  removePreview: 'Remove preview',
  quotedFrom: (author: string) => `Linked message from ${author}`,
  sharedMessage: 'Shared message',
  privateOriginal: 'This message is private. Only members of its conversation can see it.',
  deletedOriginal: 'The original message was deleted.',

  forwardMessage: 'Forward message',
  findConversation: 'Find a channel or person',
  conversations: 'Forward to',
  noConversation: 'No conversation that you can post in has this name.',
  comment: 'Comment (optional)',
  forwardedTo: (name: string) => `Forwarded to ${name}`,
  privateSource: (name: string) => `Only members of ${name} can see the original. Other recipients see a placeholder.`,
  directSource: 'Only the people in the original conversation can see the message. Other recipients see a placeholder.',
  guestRecipients: (name: string) => `Guests see a placeholder unless they are members of ${name}.`,

  linkPreviews: 'Link previews',
  showPreviews: 'Show previews of web pages',
  showPreviewsHint: 'The server fetches the title, description and image of pages that messages link to.',
  previewsUnavailable: 'The operator of this server has turned link previews off.',
}

const de: typeof en = {
  previewOf: (title) => `Vorschau: ${title}`,
  removePreview: 'Vorschau entfernen',
  quotedFrom: (author) => `Verlinkte Nachricht von ${author}`,
  sharedMessage: 'Geteilte Nachricht',
  privateOriginal: 'Diese Nachricht ist privat. Nur Mitglieder ihrer Unterhaltung sehen sie.',
  deletedOriginal: 'Die ursprüngliche Nachricht wurde gelöscht.',

  forwardMessage: 'Nachricht weiterleiten',
  findConversation: 'Kanal oder Person suchen',
  conversations: 'Weiterleiten an',
  noConversation: 'Keine Unterhaltung, in der du schreiben kannst, hat diesen Namen.',
  comment: 'Kommentar (optional)',
  forwardedTo: (name) => `An ${name} weitergeleitet`,
  privateSource: (name) => `Nur Mitglieder von ${name} sehen das Original. Alle anderen sehen einen Platzhalter.`,
  directSource:
    'Nur die Personen der ursprünglichen Unterhaltung sehen die Nachricht. Alle anderen sehen einen Platzhalter.',
  guestRecipients: (name) => `Gäste sehen einen Platzhalter, wenn sie nicht Mitglied von ${name} sind.`,

  linkPreviews: 'Linkvorschau',
  showPreviews: 'Vorschau von Webseiten anzeigen',
  showPreviewsHint: 'Der Server lädt Titel, Beschreibung und Bild der Seiten, auf die Nachrichten verlinken.',
  previewsUnavailable: 'Der Betreiber dieses Servers hat die Linkvorschau ausgeschaltet.',
}

/** The strings of previews and of the forward dialog. */
export const s = bundledStrings(en, de)
