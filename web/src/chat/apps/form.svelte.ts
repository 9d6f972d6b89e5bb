import { untrack } from 'svelte'
import { SvelteMap, SvelteSet } from 'svelte/reactivity'
import { toApiError } from '../model/problem'
import { hasValue, type Confirmation, type Control, type Option } from './controls'
import { s } from './strings'
import { invalid, unsubmittable, wireValues } from './validate'
import type { ControlContainer, Input, InteractionRequest, InteractionResult } from './wire'

interface Deps {
  send(appId: string, request: InteractionRequest, signal?: AbortSignal): Promise<InteractionResult>
  /** Resolves to true if the user confirms. */
  confirm(confirmation: Confirmation): Promise<boolean>
}

/** An action that the app did not acknowledge. */
export interface Failure {
  readonly message: string
  retry(): void
}

const initialOf = (control: Control) => JSON.stringify(control.initial.map((option) => option.value))

/** The state of the controls in one message or view. It outlives the components that show them. */
export class Form {
  /** The reasons why inputs were rejected, by block ID. */
  readonly errors = new SvelteMap<string, string>()
  submitting = $state(false)
  /** Why the last submission failed, if no input shows the reason. */
  problem = $state('')

  #controls: readonly Control[] = []
  /** What the user has entered, with the initial value that it replaced. */
  readonly #entered = new SvelteMap<string, { value: readonly Option[]; initial: string }>()
  readonly #waiting = new SvelteSet<string>()
  /** The controls that changed again while their action was in progress. */
  // eslint-disable-next-line svelte/prefer-svelte-reactivity -- nothing renders them
  readonly #changed = new Set<string>()
  readonly #failures = new SvelteMap<string, Failure>()

  constructor(
    readonly deps: Deps,
    readonly appId: string,
    readonly container: ControlContainer,
  ) {}

  /** Sets the controls after each update of the message or view, and discards the state of those that are gone. */
  setControls(controls: readonly Control[]): void {
    this.#controls = controls
    untrack(() => {
      for (const state of [this.#entered, this.#failures])
        for (const key of [...state.keys()]) if (!controls.some((c) => c.key === key)) state.delete(key)
      for (const id of [...this.errors.keys()]) if (!controls.some((c) => c.blockId === id)) this.errors.delete(id)
    })
  }

  /** Returns what the user has entered. Outside input blocks, a new initial value from the app replaces it. */
  value(control: Control): readonly Option[] {
    const entered = this.#entered.get(control.key)
    const value = entered && (control.input || entered.initial === initialOf(control)) ? entered.value : control.initial
    if (!('options' in control) || (control.kind === 'select' && control.from !== 'static')) return value
    return value.flatMap((chosen) => control.options.find((option) => option.value === chosen.value) ?? [])
  }

  /** Reports whether the user has changed an input that only a submission would send. */
  get edited(): boolean {
    const entered = (control: Control) => JSON.stringify(this.value(control).map((option) => option.value))
    return this.#controls.some((c) => c.input && this.#entered.has(c.key) && entered(c) !== initialOf(c))
  }

  isWaiting(control: Control): boolean {
    return this.#waiting.has(control.key)
  }

  failure(control: Control): Failure | undefined {
    return this.#failures.get(control.key)
  }

  /** Changes a value without telling the app. */
  set(control: Control, value: readonly Option[]): void {
    this.#entered.set(control.key, { value, initial: initialOf(control) })
    this.errors.delete(control.blockId)
  }

  /** Changes a value and sends the action. If the user declines the confirmation, `previous` is restored. */
  async choose(control: Control, value: readonly Option[], previous = this.value(control)): Promise<void> {
    this.set(control, value)
    if (control.confirmation && !(await this.deps.confirm(control.confirmation))) return this.set(control, previous)
    await this.dispatch(control)
  }

  /** Handles a click on a button or on one of its options. It calls `onconfirmed` before it sends the action. */
  async press(control: Control, option?: Option, onconfirmed?: () => void): Promise<void> {
    if (this.isWaiting(control)) return
    if (control.confirmation && !(await this.deps.confirm(control.confirmation))) return
    onconfirmed?.()
    if (option) this.set(control, [option])
    await this.dispatch(control)
  }

  /** Sends a control's action if it has one. A control has one request in progress at a time, so they stay in order. */
  async dispatch(control: Control): Promise<void> {
    const { key } = control
    if (!control.dispatches) return
    if (this.#waiting.has(key)) return void this.#changed.add(key)
    if (!this.#check(control)) return
    // The app gets no value for another control that is invalid, so the user must see why.
    if (control.kind === 'button') for (const other of this.#controls) this.#check(other)
    this.#waiting.add(key)
    this.#failures.delete(key)
    try {
      await this.deps.send(this.appId, {
        type: 'block_actions',
        ...this.#identify(control),
        inputs: this.#inputs(control),
      })
    } catch (err) {
      this.#failures.set(key, { message: toApiError(err).message, retry: () => void this.dispatch(control) })
    }
    this.#waiting.delete(key)
    if (this.#changed.delete(key)) await this.dispatch(control)
  }

  /** Requests the options of an external menu from the app. */
  async suggest(control: Control, query: string, signal: AbortSignal): Promise<readonly Option[]> {
    const request = { type: 'block_suggestion', ...this.#identify(control), query, inputs: this.#inputs() } as const
    return (await this.deps.send(this.appId, request, signal)).options ?? []
  }

  /** Checks the inputs and submits a modal. Returns false if `errors` or `problem` explains a failure. */
  async submit(): Promise<boolean> {
    this.errors.clear()
    this.problem = ''
    for (const control of this.#controls) {
      const error = unsubmittable(control, this.value(control))
      if (error) this.errors.set(control.blockId, error)
    }
    if (this.errors.size > 0) return false
    this.submitting = true
    try {
      const request = { type: 'view_submission', ...this.container, inputs: this.#inputs() } as const
      this.#reject(Object.entries((await this.deps.send(this.appId, request)).errors ?? {}))
    } catch (err) {
      this.problem = toApiError(err).message
    }
    this.submitting = false
    return this.errors.size === 0 && !this.problem
  }

  #check(control: Control): boolean {
    const error = invalid(control, this.value(control))
    if (error) this.errors.set(control.blockId, error)
    return !error
  }

  #reject(errors: [blockId: string, message: string][]): void {
    for (const [blockId, message] of errors) {
      if (this.#controls.some((c) => c.input && c.blockId === blockId)) this.errors.set(blockId, message || s.rejected)
      else this.problem = `${this.problem} ${message || s.rejected}`.trim()
    }
  }

  #identify({ attachmentId, blockId, actionId }: Control) {
    return { ...this.container, attachment_id: attachmentId, block_id: blockId || undefined, action_id: actionId }
  }

  /** Returns the valid values of all controls. A legacy action has only its own. */
  #inputs(used?: Control): Input[] {
    const others = this.#controls.filter((c) => hasValue(c) && c.blockId && c.key !== used?.key)
    const controls = used && !used.blockId ? [used] : [...others, ...(used ? [used] : [])]
    return controls.map((control) => {
      const value = invalid(control, this.value(control)) ? [] : this.value(control)
      const labels = control.kind === 'select' && control.from === 'external' ? value.map((o) => o.text) : undefined
      return { block_id: control.blockId, action_id: control.actionId, values: wireValues(control, value), labels }
    })
  }
}
