/** The text input of an editor, with or without formatting. Offsets are in UTF-16 code units. */
export interface TextInput {
  readonly value: string
  readonly selectionStart: number
  readonly selectionEnd: number
  focus(): void
  setSelectionRange(from: number, to: number): void
  /** Replaces a range as if the user had typed the text, so that undo works. `amend` makes it a part of the last edit. */
  replace(text: string, from: number, to: number, amend?: boolean): void
}

export interface InputProps {
  input?: TextInput
  value: string
  /** The placeholder. */
  label: string
  attributes: Record<string, string | undefined>
  onkeydown: (event: KeyboardEvent) => void
  /** Called after the user has changed `value`. `restored` is true after undo and redo. */
  oninput: (restored: boolean) => void
  onpaste: (event: ClipboardEvent) => void
  onclick: () => void
  onfocus: () => void
  onblur: () => void
}
