/** Selects the input of an editor. */
export const textInput = 'textarea, [contenteditable]'

/** Moves the focus to the next or previous one of the sidebar, the main area and the side pane. */
export function focusRegion(step: 1 | -1): void {
  const visible = (root: ParentNode | undefined, selector: string) =>
    [...(root?.querySelectorAll<HTMLElement>(selector) ?? [])].filter((element) => element.offsetWidth > 0)
  const regions = visible(document, '[data-region], main, aside')
  const at = regions.findIndex((region) => region.contains(document.activeElement))
  const region = regions.at(at < 0 && step < 0 ? -1 : (at + step) % regions.length)
  const target =
    visible(region, `[aria-current="page"], ${textInput}`).at(-1) ??
    visible(region, 'h1[tabindex], input:enabled')[0] ??
    visible(region, 'button:enabled')[0]
  target?.focus()
}

/** Moves the focus among the sidebar's rows with the arrow keys, Home and End. */
export function focusRow(event: KeyboardEvent & { currentTarget: HTMLElement }): void {
  if (event.altKey || event.ctrlKey || event.metaKey) return
  const rows = [...event.currentTarget.querySelectorAll<HTMLElement>('[data-row]')]
  const at = rows.indexOf(event.target as HTMLElement)
  const to = { ArrowDown: at + 1, ArrowUp: at - 1, Home: 0, End: rows.length - 1 }[event.key]
  if (at < 0 || to === undefined) return
  event.preventDefault()
  rows[to]?.focus()
}

/** Returns an element in the pane if that has the focus or hides the main area, and else in the main area. */
export function inConversation(selector: string): HTMLElement | undefined {
  const own = document.activeElement?.closest('main, aside')?.querySelector<HTMLElement>(selector)
  return own ?? [...document.querySelectorAll<HTMLElement>(selector)].find((element) => element.offsetWidth > 0)
}

/** Focuses the composer of the open conversation. During a keydown event, the composer then receives the key. */
export function focusComposer(): void {
  inConversation(`:is(main, aside) > .composer :is(${textInput})`)?.focus()
}

/** Reports whether a focused part of a list's row leaves the arrow keys to the list. */
export const passesArrows = (part: Element, row: Element) =>
  part.matches('li, article, a, button') && !row.contains(part.closest('dialog, [popover]'))
