import { language, strings } from '../../ui/language.svelte'
import { formats } from '../model/format'
import { en } from './en'

/** The console's strings and formatters for the current locale. */
class I18n {
  readonly t = strings(en, async () => (await import('./de')).de)
  readonly f = $derived(formats(language.tag))
}

export const i18n = new I18n()
