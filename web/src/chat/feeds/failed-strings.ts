import { bundledStrings } from '../../ui/language.svelte'

const en = {
  failed: (n: number) => `${n} ${n === 1 ? 'message' : 'messages'} couldn’t be sent.`,
  review: 'Review',
  unavailable: 'Unavailable conversation',
  confirmDiscard: 'Discard this message? It was not sent, and this device has the only copy.',
}

const de: typeof en = {
  failed: (n) => `${n} ${n === 1 ? 'Nachricht konnte' : 'Nachrichten konnten'} nicht gesendet werden.`,
  review: 'Ansehen',
  unavailable: 'Nicht verfügbare Unterhaltung',
  confirmDiscard: 'Diese Nachricht verwerfen? Sie wurde nicht gesendet und ist nur auf diesem Gerät gespeichert.',
}

export const s = bundledStrings(en, de)
