import type { Migration, Mutation, ProtectionLoss, Verdict } from '../api/types'
import type { Scope } from '../model/session.svelte'

/** The notation and the range of a field that holds a number. */
export interface Quantity {
  /** Returns undefined for a text that is malformed or out of range. */
  parse(text: string): number | undefined
  format(value: number): string
  /** Set if the notation has no units, so that a phone's numeric keyboard suffices. */
  inputmode?: 'numeric' | 'decimal'
}

export interface Field {
  key: string
  label: string
  hint?: string
  kind?: 'check' | 'select' | 'time'
  quantity?: Quantity
  options?: [value: string, label: string][]
  required?: boolean
  /** Reports whether a text that is not empty is valid. The control plane checks it too. */
  accepts?: (text: string) => boolean
  /** What the field accepts. It is shown if the console or the control plane refuses the value. */
  expected?: string
  /** The last part of the field name that the control plane uses in validation errors. */
  api?: string
}

/** The values of a form. That of a quantity is a number, or undefined if its field is empty. */
export type Values = Record<string, string | number | boolean | undefined>

/** The result of a change or of its dry run. */
export interface Preview {
  lines: string[]
  /** A consequence that the operator may not expect. */
  warning?: string
  /** The protections that workspaces would lose. The operator must accept that. */
  losses?: ProtectionLoss[]
  moves?: Migration[]
  /** The total number of moves, if `moves` lists only some of them. */
  count?: number
  verdicts?: Verdict[]
  /** The workspace's current cell. */
  currentCell?: string
  targetCell?: string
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
  /** True if the action starts work that continues after the request. */
  continues?: boolean
  /** The name that the operator must type to confirm. */
  confirmName?: string
  /** Previews the change if the mutation is a dry run. Otherwise it applies the change that the operator has confirmed. */
  run(values: Values, mutation: Mutation, confirmed?: Preview): Promise<Preview>
  /** Returns the path to navigate to on success. */
  redirect?: (values: Values) => string
}

export const text = (values: Values, key: string) => String(values[key] ?? '').trim()
export const isSet = (values: Values, key: string) => values[key] === true

export function amount(values: Values, key: string): number | undefined {
  const value = values[key]
  return typeof value === 'number' ? value : undefined
}

/** Encodes a 64-bit integer for the API. */
export const digits = (n: number | undefined) => (n === undefined ? undefined : String(Math.round(n)))

/** Encodes a time or a duration in milliseconds for the API. */
export const micros = (ms: number | undefined) => digits(ms && ms * 1000)
