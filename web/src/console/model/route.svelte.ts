import { tick } from 'svelte'
import { editedDialog } from '../../ui/edits'

/** The current route: the URL's path segments and query parameters. */
class Route {
  path = $state(location.pathname)
  query = $state.raw(new URLSearchParams(location.search))
  parts = $derived(this.path.split('/').filter(Boolean).map(decodeURIComponent))

  constructor() {
    addEventListener('popstate', this.#follow)
  }

  #follow = () => {
    const dialog = editedDialog()
    if (!dialog) return this.#read()
    // The browser has already left the entry, so this adds it again.
    history.pushState(null, '', this.path + (this.query.size > 0 ? `?${this.query}` : ''))
    dialog.confirmDiscard(() => history.back())
  }

  #read = () => {
    this.path = location.pathname
    this.query = new URLSearchParams(location.search)
  }

  go = (to: string) => {
    history.pushState(null, '', to)
    this.#read()
    scrollTo(0, 0)
    // A page that is still loading has no heading.
    void tick().then(() =>
      (document.querySelector('h1') ?? document.querySelector('main'))?.focus({ preventScroll: true }),
    )
  }

  /** Updates query parameters without adding a history entry, because filters change as the user types. */
  setQuery = (params: Record<string, string>) => {
    const all = Object.entries({ ...Object.fromEntries(this.query), ...params })
    const query = new URLSearchParams(all.filter(([, value]) => value))
    const text = query.toString()
    history.replaceState(null, '', this.path + (text ? `?${text}` : ''))
    this.query = query
  }

  /** Handles clicks on internal links with client-side navigation instead of a page load. */
  onLinkClick = (e: MouseEvent) => {
    const a = (e.target as Element).closest('a')
    if (!a || e.defaultPrevented || e.button !== 0 || e.metaKey || e.ctrlKey || e.shiftKey || e.altKey) return
    if (a.origin !== location.origin || a.target || a.hasAttribute('download') || a.hash) return
    e.preventDefault()
    this.go(a.pathname + a.search)
  }
}

export const route = new Route()
