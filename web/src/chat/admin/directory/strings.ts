import { bundledStrings } from '../../../ui/language.svelte'
import { de } from './strings.de'
import { en } from './strings.en'

/** The strings of the directory page's LDAP sections. */
export const d = bundledStrings(en, de)
