import { strings } from './language.svelte'
import * as en from './strings/en'

/** The strings for components that both clients share. */
export const uiStrings = strings(en.ui, async () => (await import('./strings/de')).ui)
