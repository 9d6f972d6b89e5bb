import type { Problem } from './types'

/** An error whose message can be shown to the user. */
export class Trouble extends Error implements Problem {
  override name = 'Trouble'
  /** The retry delay that the server requested, in ms. */
  wait = 0
  /** Whether the request may have been applied despite the error. */
  unknown = false

  constructor(
    readonly kind: string,
    message: string,
    readonly field?: string,
  ) {
    super(message)
  }

  /** Reports whether the error is transient, so that a retry may succeed. */
  get passes(): boolean {
    return passing.has(this.kind)
  }
}

const passing = new Set(['offline', 'unavailable', 'exhausted', 'unknown', 'moved', 'full'])

export function troubleOf(err: unknown): Trouble {
  if (err instanceof Trouble) return err
  return new Trouble('internal', err instanceof Error ? err.message : String(err))
}
