import type { Replacement } from './format'
import { activeFormats, difference, keepFormats, toggleFormat, type InputState } from './format-inline'
import type { TextInput } from './input'
import type { NameLength } from './styled-text'

const stateOf = (input: TextInput): InputState => ({
  value: input.value,
  start: input.selectionStart,
  end: input.selectionEnd,
})

/** Applies formatting commands to an input, and corrects its markers after each edit. */
export class Formatter {
  #state = $state.raw<InputState>({ value: '', start: 0, end: 0 })
  /** The state before the edits that are not corrected yet. An input method makes several for one word. */
  #beforeEdit?: InputState
  #applying = false

  constructor(readonly nameLength: NameLength) {}

  get caret(): number {
    return this.#state.start
  }

  /** Returns the formats at the selection of the input, whose text is `value`. */
  active(value: string): number {
    return value === this.#state.value ? activeFormats(this.#state) : 0
  }

  /** Follows the selection. Moving the caret ends the formats that the user has turned on. */
  follow(input: TextInput): InputState {
    const [known, { value, start, end }] = [this.#state, stateOf(input)]
    const moved = value !== known.value || start !== known.start || end !== known.end
    if (moved && !this.#beforeEdit) this.#state = { value, start, end }
    return this.#state
  }

  /** Records that an edit has replaced the text `previous`. */
  onEdit(previous: string): void {
    if (this.#applying) return
    this.#beforeEdit ??= previous === this.#state.value ? this.#state : { value: previous, start: 0, end: 0 }
  }

  /** Corrects the markers after the recorded edits. With `commandsOnly`, it only continues a format that is turned on. */
  correct(input: TextInput, commandsOnly = false): void {
    const before = this.#beforeEdit
    if (!before || (commandsOnly && !before.typing)) return this.accept(input)
    this.#beforeEdit = undefined
    this.#show(input, keepFormats(before, stateOf(input), this.nameLength), true)
  }

  /** Leaves the recorded edits as they are. */
  accept(input: TextInput): void {
    this.#beforeEdit = undefined
    if (!this.#applying) this.follow(input)
  }

  toggle(input: TextInput, format: number): void {
    this.correct(input)
    this.#show(input, toggleFormat(this.follow(input), format, this.nameLength))
  }

  /** Makes a replacement as if the user had typed it. */
  edit(input: TextInput, { from, to, text, start, end }: Replacement): void {
    this.correct(input)
    const before = this.follow(input)
    const value = before.value.slice(0, from) + text + before.value.slice(to)
    this.#show(input, keepFormats(before, { value, start, end }, this.nameLength))
  }

  #show(input: TextInput, state: InputState, amend = false): void {
    this.#state = state
    this.#applying = true
    const { from, to, text } = difference(input.value, state.value, state.end)
    if (input.value !== state.value) input.replace(text, from, to, amend)
    if (input.selectionStart !== state.start || input.selectionEnd !== state.end)
      input.setSelectionRange(state.start, state.end)
    this.#applying = false
  }
}
