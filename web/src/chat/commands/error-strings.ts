import { bundledStrings } from '../../ui/language.svelte'

/** The message for each code of a built-in command's error. Without an entry, the server's English text is shown. */
type Errors = Record<string, ((...args: string[]) => string) | undefined>

const de: Errors = {
  status_too_long: (max, length) => `Ein Status darf höchstens ${max} Zeichen haben. Dieser hat ${length}.`,
}

export const errorText = bundledStrings<Errors>({}, de)
