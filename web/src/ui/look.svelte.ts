export type Theme = 'system' | 'light' | 'dark'

const stored = 'parley.theme'

let theme = $state<Theme>('system')

/** The theme preference. theme.js applies it before first paint to avoid a light flash in dark mode. */
export const look = {
  get theme() {
    return theme
  },
  start() {
    const own = localStorage.getItem(stored)
    theme = own === 'light' || own === 'dark' ? own : 'system'
  },
  choose(chosen: Theme) {
    theme = chosen
    if (chosen === 'system') {
      localStorage.removeItem(stored)
      delete document.documentElement.dataset.theme
    } else {
      localStorage.setItem(stored, chosen)
      document.documentElement.dataset.theme = chosen
    }
  },
}
