import type { Control, ControlOf, Option } from './controls'
import { s } from './strings'

/** Returns a control's values as the server expects them. */
export function wireValues(control: Control, value: readonly Option[]): string[] {
  const values = value.map((option) => option.value)
  if (control.kind !== 'text' || control.format === 'plain') return values
  // Many keyboards have a decimal comma.
  return values
    .map((text) => (control.format === 'number' ? text.trim().replace(',', '.') : text.trim()))
    .filter(Boolean)
}

/** Returns what the user must change in a value, or '' if it is valid. An empty value is valid. */
export function invalid(control: Control, value: readonly Option[]): string {
  const [text] = wireValues(control, value)
  if (control.kind === 'select' && value.length > control.maxSelected) return s.tooMany(control.maxSelected)
  if (control.kind !== 'text' || !text) return ''
  const { length } = [...text]
  if (length < control.minLength) return s.tooShort(control.minLength)
  if (length > control.maxLength) return s.tooLong(control.maxLength)
  if (control.format === 'email') return /^[^\s@]+@[^\s@]+$/.test(text) ? '' : s.notEmail
  if (control.format === 'url') return /^https?:\/\/\S+$/i.test(text) && URL.canParse(text) ? '' : s.notUrl
  return control.format === 'number' ? invalidNumber(control, text) : ''
}

function invalidNumber({ decimal, min, max }: ControlOf<'text'>, text: string): string {
  if (!(decimal ? /^-?\d*\.?\d+$/ : /^-?\d+$/).test(text)) return decimal ? s.notNumber : s.notInteger
  if (Number(text) < min) return s.tooSmall(min)
  return Number(text) > max ? s.tooLarge(max) : ''
}

/** Returns why the value of an input block cannot be submitted, or '' if it can. */
export function unsubmittable(control: Control, value: readonly Option[]): string {
  if (!control.input) return ''
  const empty = control.kind === 'text' ? !value[0]?.value.trim() : value.length === 0
  if (!empty || control.input.optional) return invalid(control, value)
  return control.kind === 'unsupported' ? s.unsupportedRequired : s.required
}
