export type Theme = 'system' | 'light' | 'dark'

const storageKey = 'parley.theme'

let theme = $state<Theme>('system')

/** The theme preference. theme.js applies it before first paint to avoid a light flash in dark mode. */
export const appearance = {
  get theme() {
    return theme
  },
  start() {
    const saved = localStorage.getItem(storageKey)
    theme = saved === 'light' || saved === 'dark' ? saved : 'system'
  },
  choose(chosen: Theme) {
    theme = chosen
    if (chosen === 'system') {
      localStorage.removeItem(storageKey)
      delete document.documentElement.dataset.theme
    } else {
      localStorage.setItem(storageKey, chosen)
      document.documentElement.dataset.theme = chosen
    }
  },
}
