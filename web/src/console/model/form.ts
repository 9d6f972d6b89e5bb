import type { Field, Values } from '../actions/action'
import type { ApiError } from '../api/client'

/** The contents of a form's controls. */
export type Input = Record<string, string | boolean>

export function formatValues(fields: Field[], values: Values): Input {
  const entries = fields.map(({ key, quantity }) => {
    const value = values[key] ?? ''
    return [key, typeof value === 'number' ? (quantity?.format(value) ?? String(value)) : value]
  })
  return Object.fromEntries(entries) as Input
}

/** Returns the values of a form, and the fields that refuse their input. A required text may still be missing. */
export function parseInput(fields: Field[], input: Input): { values: Values; invalid: Field[]; complete: boolean } {
  const values: Values = { ...input }
  const textOf = (field: Field) => String(input[field.key] ?? '').trim()
  const invalid = fields.filter((field) => {
    const text = textOf(field)
    if (!field.quantity) return !!text && field.accepts?.(text) === false
    values[field.key] = text ? field.quantity.parse(text) : undefined
    return values[field.key] === undefined && (!!text || !!field.required)
  })
  return { values, invalid, complete: !invalid.length && fields.every((field) => !field.required || textOf(field)) }
}

/** Returns the field that an error of the control plane names, as in `workspace.residency[1]`. */
export function fieldOf(error: ApiError | undefined, fields: Field[]): Field | undefined {
  const name = error?.field.replace(/\[.*/s, '').split('.').pop()
  return name ? fields.find((field) => field.api === name) : undefined
}
