/** The element that an overlay which is just closing would focus. An overlay that replaces it inherits the element. */
let inherited: Element | null = null

/** Returns a function that restores the current focus, unless another element has taken it in the meantime. */
export function rememberFocus(): () => void {
  const previous = document.activeElement === document.body ? inherited : document.activeElement
  return () => {
    inherited = previous
    // Wait until the overlay has left the DOM.
    queueMicrotask(() => {
      inherited = null
      if (document.activeElement === document.body && previous instanceof HTMLElement)
        previous.focus({ preventScroll: true })
    })
  }
}

/** An attachment that opens a modal dialog. Browsers do not restore focus when a dialog is removed while open. */
export function modal(dialog: HTMLDialogElement): () => void {
  const restore = rememberFocus()
  dialog.showModal()
  return () => {
    dialog.close()
    restore()
  }
}
