import { on } from 'svelte/events'
import { passesArrows } from './focus'
import { scrollParent, type ListFocus } from './scroll'

const focusable = 'a[href], button, input, select, textarea, audio, video, [contenteditable], [tabindex]'

/**
 * Returns an attachment that makes the rows of an element's `<ul>` one tab stop. Up, Down, Home and End move between
 * the rows, Left and Right through the controls of a row, and Enter opens it. If the focused element is removed, its row
 * or the next one gets the focus. With `restore`, so does the row in `saved` as soon as it is rendered.
 */
export function listNavigation(saved: ListFocus = {}, restore = false) {
  return (root: HTMLElement) => {
    let current: HTMLElement | undefined
    /** The last focused element of the list, until the user moves on to anything but a dialog. */
    let focused: Element | undefined
    let wanted = restore ? saved.rowKey : undefined
    let skipped: HTMLElement[] = []

    const rows = () => [...root.querySelectorAll<HTMLElement>(':scope > ul > li:not([aria-hidden])')]
    const rowOf = (target: EventTarget | null) => rows().find((row) => row.contains(target as Node))
    const keyOf = (row: HTMLElement) => row.dataset.key ?? String(rows().indexOf(row))

    function select(row: HTMLElement) {
      if (row !== current) current?.removeAttribute('tabindex')
      current = row
      row.tabIndex = 0
    }

    function focus(row: HTMLElement | undefined) {
      if (!row) return
      select(row)
      row.focus({ preventScroll: true })
    }

    function firstVisible() {
      const top = scrollParent(root.querySelector('ul') ?? root).getBoundingClientRect().top
      return rows().find((row) => row.getBoundingClientRect().bottom > top)
    }

    /**
     * Makes everything but the tab stop inert while the browser handles Tab. Unlike `tabindex`, this also covers the
     * controls of the components in the rows. From one of those controls, Tab still reaches the others in its row.
     */
    function beforeTab(event: KeyboardEvent) {
      afterTab()
      if (event.key !== 'Tab') return
      const stop = current?.isConnected ? current : firstVisible()
      if (!stop) return
      select(stop)
      const inside = stop !== event.target && stop.contains(event.target as Node)
      skipped = [...rows().filter((row) => row !== stop), ...(inside ? [] : stop.children)] as HTMLElement[]
      for (const element of skipped) element.inert = true
      setTimeout(afterTab)
    }

    function afterTab() {
      for (const element of skipped.splice(0)) element.inert = false
    }

    function onEnter({ target }: Event) {
      afterTab()
      const row = rowOf(target)
      if (row || !(target as Element).closest('dialog')) focused = row && (target as Element)
      if (!row) return
      select(row)
      saved.rowKey = keyOf(row)
      wanted = undefined
    }

    function onKeydown(event: KeyboardEvent) {
      const target = event.target as HTMLElement
      const row = rowOf(target)
      if (!row || event.defaultPrevented || event.altKey || event.ctrlKey || event.metaKey || event.shiftKey) return
      if (!passesArrows(target, row)) return
      const all = rows()
      const at = all.indexOf(row)
      const to = { ArrowDown: at + 1, ArrowUp: at - 1, Home: 0, End: all.length - 1 }[event.key]
      const step = { ArrowRight: 1, ArrowLeft: -1 }[event.key]
      if (to !== undefined) {
        focus(all[to])
        all[to]?.scrollIntoView({ block: 'nearest' })
      } else if (step) {
        const stops = [row, ...controlsOf(row)]
        stops[stops.indexOf(target) + step]?.focus()
      } else if (event.key === 'Enter' && target === row) {
        // A row starts with the link that opens it. A `Button` in that place is an action, such as Dismiss.
        const [first] = controlsOf(row)
        if (!first?.matches('.button')) first?.click()
      } else return
      event.preventDefault()
    }

    function onChange(changes: MutationRecord[]) {
      const row = wanted === undefined ? undefined : rows().find((row) => keyOf(row) === wanted)
      if (row) {
        wanted = undefined
        // A heading or a pane holds the focus only until the list can take it.
        if (document.activeElement?.matches('body, h1, main, aside')) focus(row)
      }
      const lost = focused
      const removal = lost && changes.find(({ removedNodes }) => [...removedNodes].some((node) => node.contains(lost)))
      // Wait for a dialog to close, and for a component that moves the focus itself.
      if (removal) setTimeout(() => document.activeElement === document.body && focus(replacementOf(removal)))
    }

    function replacementOf({ previousSibling }: MutationRecord) {
      if (current?.isConnected) return current
      const follows = (row: Node) =>
        !previousSibling || previousSibling.compareDocumentPosition(row) === Node.DOCUMENT_POSITION_FOLLOWING
      return rows().find(follows) ?? rows().at(-1)
    }

    const content = new MutationObserver(onChange)
    content.observe(root, { childList: true, subtree: true })
    onChange([])
    const listeners = [
      on(document, 'keydown', beforeTab, { capture: true }),
      on(document, 'focusin', onEnter, { capture: true }),
      on(document, 'pointerdown', onEnter, { capture: true }),
      on(root, 'keydown', onKeydown),
    ]
    return () => {
      content.disconnect()
      for (const stop of listeners) stop()
    }
  }
}

function controlsOf(row: HTMLElement): HTMLElement[] {
  return [...row.querySelectorAll<HTMLElement>(focusable)].filter(
    (control) => !control.matches(':disabled, [tabindex="-1"]') && control.offsetWidth > 0,
  )
}
