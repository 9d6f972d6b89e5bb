/** The supported languages. Each has a file in strings/. */
export const languages = { en: 'English', de: 'Deutsch' } as const
export type Language = keyof typeof languages

const storageKey = 'parley.language'
const loaders: (() => Promise<void>)[] = []

let current = $state<Language>('en')
let tag = $state('en')

/** Returns the saved language, or else the first supported one of the browser's languages. */
function preferredLanguage(): Language {
  const own = localStorage.getItem(storageKey)
  for (const tag of own ? [own] : navigator.languages) {
    const code = tag.slice(0, 2).toLowerCase()
    if (code in languages) return code as Language
  }
  return 'en'
}

export const language = {
  get current() {
    return current
  },
  /** The locale of dates, times and numbers. Its language can differ from `current`, which applies to words. */
  get tag() {
    return tag
  },
  /** Loads the preferred language. Call it before mounting the page. */
  async start() {
    await activate(preferredLanguage())
  },
  async choose(chosen: Language) {
    localStorage.setItem(storageKey, chosen)
    await activate(chosen)
  },
}

async function activate(chosen: Language) {
  if (chosen !== 'en') await Promise.all(loaders.map((load) => load()))
  current = chosen
  tag = formatLocale(chosen)
  document.documentElement.lang = chosen
}

/** Returns the browser's locale, unless the client is available in its language and the user has chosen another. */
function formatLocale(chosen: Language): string {
  const [first = chosen] = navigator.languages
  try {
    const translated = new Intl.Locale(first).language in languages
    return translated ? (navigator.languages.find((own) => own.toLowerCase().startsWith(chosen)) ?? chosen) : first
  } catch {
    return chosen // some systems report an invalid tag, such as en-US@posix
  }
}

export function formatNumber(n: number): string {
  return n.toLocaleString(tag)
}

/**
 * Returns a reactive string table for the current language, so that `t.send` in markup updates when the language
 * changes. English is bundled and German is loaded on demand. The shared type ensures that no key is missing.
 */
export function strings<T extends object>(english: T, german: () => Promise<T>): T {
  let loaded: T | undefined
  loaders.push(async () => {
    loaded ??= await german()
  })
  return translated(english, () => loaded)
}

/**
 * Returns a reactive string table for a lazily loaded screen. Such a screen loads after the language was activated, so
 * it bundles both languages.
 */
export function bundledStrings<T extends object>(english: T, german: T): T {
  return translated(english, () => german)
}

function translated<T extends object>(english: T, german: () => T | undefined): T {
  return new Proxy(english, {
    get: (_, name) => Reflect.get((current === 'de' && german()) || english, name),
  })
}
