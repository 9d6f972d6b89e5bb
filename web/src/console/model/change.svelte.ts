import { Refused } from '../api/client'
import type { Action, Preview, Values } from '../actions/action'

/** The delay between the last keystroke and the dry run. */
const typedMs = 350
const againMs = 1500
const patienceMs = 30_000

/**
 * The state of the action dialog. Every field edit triggers a new dry run, and the operator can confirm only values
 * that have been previewed.
 */
class Change {
  action = $state.raw<Action>()
  values = $state<Values>({})
  typed = $state('')
  preview = $state.raw<Preview>()
  trouble = $state.raw<Refused>()
  state = $state<'asking' | 'shown' | 'doing'>('asking')

  #asked = 0
  #timer: ReturnType<typeof setTimeout> | undefined
  #done: (() => void) | undefined

  /** True while a required field is empty, in which case no dry run is sent. */
  lacks = $derived((this.action?.fields ?? []).some((f) => f.required && !String(this.values[f.key] ?? '').trim()))
  ready = $derived(
    this.state === 'shown' &&
      !this.trouble &&
      !this.preview?.nothing &&
      !this.lacks &&
      (!this.action?.typed || this.typed.trim() === this.action.typed),
  )

  open = (action: Action, done?: () => void) => {
    this.action = action
    this.values = { ...action.values }
    this.typed = ''
    this.preview = undefined
    this.trouble = undefined
    this.#done = done
    void this.#try()
  }

  close = () => {
    this.#asked++
    clearTimeout(this.#timer)
    this.action = undefined
  }

  set = (key: string, value: string | boolean) => {
    this.values[key] = value
    this.state = 'asking'
    this.#asked++
    clearTimeout(this.#timer)
    this.#timer = setTimeout(() => void this.#try(), typedMs)
  }

  async #try() {
    const asked = ++this.#asked
    this.state = 'asking'
    if (!this.action || this.lacks) {
      this.preview = undefined
      this.trouble = undefined
      return
    }
    try {
      const preview = await this.action.run(this.values, { dryRun: true })
      if (asked !== this.#asked) return
      this.preview = preview
      this.trouble = undefined
    } catch (e) {
      if (asked !== this.#asked) return
      this.trouble = e instanceof Refused ? e : new Refused(String(e), 'internal')
      if (this.trouble.away) this.#timer = setTimeout(() => void this.#try(), againMs)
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
    this.state = 'doing'
    const asked = this.#asked
    const end = Date.now() + patienceMs
    for (;;) {
      try {
        await action.run(this.values, {})
        this.#done?.()
        return true
      } catch (e) {
        if (asked !== this.#asked) return false
        const trouble = e instanceof Refused ? e : new Refused(String(e), 'internal')
        if (trouble.kind !== 'unavailable' || Date.now() > end) {
          this.trouble = trouble
          this.state = 'shown'
          return false
        }
      }
      await new Promise((resolve) => setTimeout(resolve, againMs))
      if (asked !== this.#asked) return false
    }
  }
}

export const change = new Change()
