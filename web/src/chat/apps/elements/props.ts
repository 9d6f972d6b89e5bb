import type { Control, ControlOf } from '../controls'
import type { Form } from '../form.svelte'

/** The props that the components of all elements with a value share. */
export interface ElementProps<K extends Control['kind']> {
  form: Form
  control: ControlOf<K>
  /** The attributes that connect the native element to its label, hint and error. */
  attributes: { id: string; 'aria-invalid'?: boolean; 'aria-describedby'?: string; 'data-autofocus'?: boolean }
}
