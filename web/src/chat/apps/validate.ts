import { language } from '../../ui/language.svelte'
import { canonicalDecimal } from '../../ui/values'
import type { Control, ControlOf, Option } from './controls'
import { s } from './strings'

/** Returns a control's values as the server expects them. */
export function wireValues(control: Control, value: readonly Option[]): string[] {
  const values = value.map((option) => option.value)
  if (control.kind !== 'text' || control.format === 'plain') return values
  const trimmed = values.map((text) => text.trim()).filter(Boolean)
  return control.format === 'number' ? trimmed.flatMap((text) => canonicalDecimal(text, language.tag) ?? []) : trimmed
}

/** Returns what the user must change in a value, or '' if it is valid. An empty value is valid. */
export function invalid(control: Control, value: readonly Option[]): string {
  const [text] = wireValues(control, value)
  if (control.kind === 'select' && value.length > control.maxSelected) return s.tooMany(control.maxSelected)
  if (control.kind !== 'text') return ''
  if (control.format === 'number' && value[0]?.value.trim()) return invalidNumber(control, text)
  if (!text) return ''
  const { length } = [...text]
  if (length < control.minLength) return s.tooShort(control.minLength)
  if (length > control.maxLength) return s.tooLong(control.maxLength)
  if (control.format === 'email') return /^[^\s@]+@[^\s@]+$/.test(text) ? '' : s.notEmail
  if (control.format === 'url') return /^https?:\/\/\S+$/i.test(text) && URL.canParse(text) ? '' : s.notUrl
  return ''
}

function invalidNumber({ decimal, min, max }: ControlOf<'text'>, canonical: string | undefined): string {
  if (!canonical || (!decimal && canonical.includes('.'))) return decimal ? s.notNumber : s.notInteger
  if (Number(canonical) < min) return s.tooSmall(min)
  return Number(canonical) > max ? s.tooLarge(max) : ''
}

/** Returns why the value of an input block cannot be submitted, or '' if it can. */
export function unsubmittable(control: Control, value: readonly Option[]): string {
  if (!control.input) return ''
  const empty = control.kind === 'text' ? !value[0]?.value.trim() : value.length === 0
  if (!empty || control.input.optional) return invalid(control, value)
  return control.kind === 'unsupported' ? s.unsupportedRequired : s.required
}
