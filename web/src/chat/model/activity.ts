/** The user is away after this long without input. A hidden page receives no input. */
const idleTimeoutMs = 5 * 60_000
const inputEvents = ['keydown', 'pointerdown', 'pointermove', 'wheel', 'focus'] as const

/** Tracks whether the user is at this page. The server sends no push notification or email to an active user. */
export class Activity {
  /** A page that loads in the background, such as a restored tab, starts as idle. */
  active = globalThis.document?.visibilityState !== 'hidden'
  #lastInputAt = Date.now()
  #timer?: ReturnType<typeof setTimeout>

  constructor(readonly onChange: (active: boolean) => void) {}

  start(): void {
    for (const type of inputEvents) globalThis.addEventListener?.(type, this.onInput, { passive: true })
    globalThis.addEventListener?.('pagehide', this.#onSuspend)
    globalThis.document?.addEventListener('freeze', this.#onSuspend)
    this.#check()
  }

  stop(): void {
    for (const type of inputEvents) globalThis.removeEventListener?.(type, this.onInput)
    globalThis.removeEventListener?.('pagehide', this.#onSuspend)
    globalThis.document?.removeEventListener('freeze', this.#onSuspend)
    clearTimeout(this.#timer)
  }

  /** Reports the user as idle now, because the timer does not run in a suspended page. */
  #onSuspend = (): void => this.onChange((this.active = false))

  onInput = (): void => {
    this.#lastInputAt = Date.now()
    if (this.active) return
    this.onChange((this.active = true))
    this.#check()
  }

  #check(): void {
    clearTimeout(this.#timer)
    const left = this.#lastInputAt + idleTimeoutMs - Date.now()
    if (left > 0) this.#timer = setTimeout(() => this.#check(), left)
    else this.onChange((this.active = false))
  }
}
