import type { Migration, Mutation, Verdict } from '../api/types'
import type { Scope } from '../model/session.svelte'

export interface Field {
  key: string
  label: string
  hint?: string
  kind?: 'text' | 'number' | 'check' | 'select' | 'time'
  options?: [value: string, label: string][]
  required?: boolean
  /** The field name that the control plane uses in validation errors. */
  api?: string
}

export type Values = Record<string, string | boolean>

/** The result of a change or of its dry run. */
export interface Preview {
  lines: string[]
  /** A consequence that the operator may not expect. */
  warning?: string
  moves?: Migration[]
  /** The total number of moves, if `moves` lists only some of them. */
  count?: number
  verdicts?: Verdict[]
  /** The workspace's current cell. */
  currentCell?: string
  /** True if the change would have no effect. */
  noop?: boolean
}

/** A change that an operator can make. The console previews it with a dry run, then applies the same values. */
export interface Action {
  title: string
  /** The scope that the operator token must have. */
  scope: Scope
  fields?: Field[]
  values?: Values
  /** True if the action is destructive and cannot be undone. */
  danger?: boolean
  /** The name that the operator must type to confirm. */
  confirmName?: string
  /** Applies the change, or previews it if the mutation is a dry run. */
  run(values: Values, mutation: Mutation): Promise<Preview>
  /** Returns the path to navigate to on success. */
  redirect?: (values: Values) => string
}

export const text = (values: Values, key: string) => String(values[key] ?? '').trim()
export const isSet = (values: Values, key: string) => values[key] === true

/** Returns a 64-bit integer field as a string, or undefined if it is empty. */
export const digits = (values: Values, key: string) => {
  const t = text(values, key)
  return t === '' ? undefined : t
}

/** Returns a time field in Unix microseconds, or undefined if it is empty. */
export const timestampUs = (values: Values, key: string) => {
  const t = text(values, key)
  return t === '' ? undefined : String(new Date(t).getTime() * 1000)
}
