// Applies the theme before first paint to avoid a light flash in dark mode. See src/ui/appearance.svelte.ts.
const theme = localStorage.getItem('parley.theme')
if (theme) document.documentElement.dataset.theme = theme
