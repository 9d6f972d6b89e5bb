import { on } from 'svelte/events'

/** An open dialog, as seen by code that is about to leave the page behind it. */
export interface GuardedDialog {
  isEdited(): boolean
  /** Asks the user to discard their input. If they agree, it closes the dialog and calls `leave`. */
  confirmDiscard(leave: () => void): void
}

const dialogs = new Set<GuardedDialog>()

/** Makes `editedDialog` find a dialog, and the browser ask before a reload. Returns a function that ends both. */
export function guardDialog(dialog: GuardedDialog): () => void {
  dialogs.add(dialog)
  const stop = on(window, 'beforeunload', (event) => dialog.isEdited() && event.preventDefault())
  return () => {
    dialogs.delete(dialog)
    stop()
  }
}

/** Returns the topmost dialog that has unsaved input. */
export function editedDialog(): GuardedDialog | undefined {
  return [...dialogs].findLast((dialog) => dialog.isEdited())
}

const fields = 'form :is(input, textarea, select, [contenteditable])'
/** Filters and credentials are not worth a question. */
const disposable = '[type=search], [autocomplete$=password], [autocomplete=one-time-code], [popover] *'

/**
 * Detects unsaved input in the forms inside an element. A field outside a form takes effect immediately, and does not
 * count. A form exposes a value that no field shows with `<input type="hidden">`.
 */
export class FormEdits {
  readonly #initial = new Map<Element, { value: string; form: Element | null }>()

  /** An attachment. It reads the initial values just before the user acts, because a form may load them late. */
  track = (root: HTMLElement): (() => void) => {
    const record = (field: Element, value: string) => {
      if (this.#initial.has(field) || !field.matches(fields) || field.matches(disposable)) return
      this.#initial.set(field, { value, form: field.closest('form') })
    }
    const recordAll = () => root.querySelectorAll(fields).forEach((field) => record(field, valueOf(field)))
    const stop = new AbortController()
    const options = { capture: true, signal: stop.signal }
    for (const type of ['pointerdown', 'keydown', 'beforeinput']) root.addEventListener(type, recordAll, options)
    // Autofill and assistive technology change a field without those events.
    root.addEventListener('input', (event) => record(event.target as Element, ''), options)
    return () => stop.abort()
  }

  get any(): boolean {
    return [...this.#initial].some(([field, { value, form }]) => form?.isConnected && valueOf(field) !== value)
  }
}

function valueOf(field: Element): string {
  if (field.matches('[type=checkbox], [type=radio]')) return String((field as HTMLInputElement).checked)
  return 'value' in field ? String(field.value) : field.textContent
}
