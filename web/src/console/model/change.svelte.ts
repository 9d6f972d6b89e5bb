import { ApiError } from '../api/client'
import type { Action, Field, Preview } from '../actions/action'
import { formatValues, parseInput, type Input } from './form'

/** The delay between the last keystroke and the dry run. */
const debounceMs = 350
const retryDelayMs = 1500
const retryTimeoutMs = 30_000

/**
 * The state of the action dialog. Every field edit triggers a new dry run, and the operator can confirm only values
 * that have been previewed.
 */
class Change {
  action = $state.raw<Action>()
  input = $state<Input>({})
  /** The fields that refuse their input. They change with the preview, so that a half-typed value shows no error. */
  invalid = $state.raw<Field[]>([])
  lossAccepted = $state(false)
  confirmText = $state('')
  preview = $state.raw<Preview>()
  error = $state.raw<ApiError>()
  state = $state<'previewing' | 'shown' | 'applying'>('previewing')

  #requestId = 0
  #timer: ReturnType<typeof setTimeout> | undefined
  #done: (() => void) | undefined

  #form = $derived(parseInput(this.action?.fields ?? [], this.input))
  values = $derived(this.#form.values)
  /** True while a field is invalid or a required one is empty, in which case no dry run is sent. */
  incomplete = $derived(!this.#form.complete)
  ready = $derived(
    this.state === 'shown' &&
      !this.error &&
      !this.preview?.noop &&
      !this.incomplete &&
      (!this.preview?.losses?.length || this.lossAccepted) &&
      (!this.action?.confirmName || this.confirmText.trim() === this.action.confirmName),
  )

  open = (action: Action, done?: () => void) => {
    this.action = action
    this.input = formatValues(action.fields ?? [], action.values ?? {})
    this.confirmText = ''
    this.preview = undefined
    this.error = undefined
    this.#done = done
    void this.#dryRun()
  }

  close = () => {
    this.#requestId++
    clearTimeout(this.#timer)
    this.action = undefined
  }

  set = (key: string, value: string | boolean) => {
    this.input[key] = value
    this.state = 'previewing'
    this.#requestId++
    clearTimeout(this.#timer)
    this.#timer = setTimeout(() => void this.#dryRun(), debounceMs)
  }

  async #dryRun() {
    const requestId = ++this.#requestId
    this.state = 'previewing'
    this.invalid = this.#form.invalid
    if (!this.action || this.incomplete) {
      this.preview = undefined
      this.error = undefined
      return
    }
    try {
      const preview = await this.action.run(this.values, { dryRun: true })
      if (requestId !== this.#requestId) return
      this.preview = preview
      this.lossAccepted = false
      this.error = undefined
    } catch (e) {
      if (requestId !== this.#requestId) return
      this.error = e instanceof ApiError ? e : new ApiError(String(e), 'internal')
      if (this.error.unavailable) this.#timer = setTimeout(() => void this.#dryRun(), retryDelayMs)
    }
    this.state = 'shown'
  }

  /**
   * Applies the change and reports whether it succeeded. A request rejected for lack of a leader has no effect, so it
   * is retried until the dialog closes or the retry timeout expires.
   */
  confirm = async () => {
    const action = this.action
    if (!this.ready || !action) return false
    this.state = 'applying'
    const [requestId, values, preview] = [this.#requestId, this.values, this.preview]
    const deadline = Date.now() + retryTimeoutMs
    for (;;) {
      try {
        await action.run(values, {}, preview)
        this.#done?.()
        return true
      } catch (e) {
        if (requestId !== this.#requestId) return false
        const error = e instanceof ApiError ? e : new ApiError(String(e), 'internal')
        if (error.kind !== 'unavailable' || Date.now() > deadline) {
          this.error = error
          this.state = 'shown'
          return false
        }
      }
      await new Promise((resolve) => setTimeout(resolve, retryDelayMs))
      if (requestId !== this.#requestId) return false
    }
  }
}

export const change = new Change()
