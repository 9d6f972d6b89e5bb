import { bundledStrings } from '../../ui/language.svelte'

const en = {
  search: 'Search people',
  searchHint: 'Name or title',
  noMatches: 'No people found',
  messageTo: (name: string) => `Message ${name}`,
  unconfirmed: 'not confirmed',
  phone: 'Phone',
  pronouns: 'Pronouns',
  visibleToAll: 'Everyone who can see your profile can see this.',
  emailHint: 'Members can see your address. Guests can’t, and bots only if an admin allows it. An admin can change it.',
}

const de: typeof en = {
  search: 'Personen suchen',
  searchHint: 'Name oder Position',
  noMatches: 'Keine Personen gefunden',
  messageTo: (name) => `Nachricht an ${name}`,
  unconfirmed: 'nicht bestätigt',
  phone: 'Telefon',
  pronouns: 'Pronomen',
  visibleToAll: 'Sichtbar für alle, die dein Profil sehen können.',
  emailHint: 'Mitglieder sehen deine Adresse, Gäste nicht, und Bots nur mit Erlaubnis. Ein Admin kann sie ändern.',
}

/** The strings of the people directory and of contact details. */
export const p = bundledStrings(en, de)
