import { appearance } from '../ui/appearance.svelte'
import { language, languages, type Language } from '../ui/language.svelte'
import type { Preferences } from './model/types'

/** Applies the account's theme and language. The browser keeps a copy for the first paint of the next page load. */
export async function applyPreferences({ theme, language: code }: Preferences): Promise<void> {
  if (theme === 'system' || theme === 'light' || theme === 'dark') appearance.choose(theme)
  if (code && Object.hasOwn(languages, code)) await language.choose(code as Language)
}
