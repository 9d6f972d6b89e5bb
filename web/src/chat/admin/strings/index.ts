import { bundledStrings } from '../../../ui/language.svelte'
import { de } from './de'
import { en } from './en'

/** The strings of the admin pages. */
export const a = bundledStrings(en, de)
