import { serverMessage } from '../server-text'

/** An error whose message can be shown to the user. */
export interface Problem extends Error {
  /** `offline` if no server was reachable; otherwise the server's error kind, such as `not_found` or `denied`. */
  readonly kind: string
  /** The invalid request field, if any. */
  readonly field?: string
  /** False if repeating the same request cannot succeed, as with an invalid search query. */
  readonly retryable: boolean
}

/** A failed request. */
export class ApiError extends Error implements Problem {
  override name = 'ApiError'
  /** The retry delay that the server requested, in ms. */
  retryAfterMs = 0
  /** Whether the request may have been applied despite the error. */
  outcomeUnknown = false
  /** The English text of an error from `translatedError`. */
  detail = ''
  /** Identifies the message of a built-in command's error, for translation. */
  code?: string
  /** The variable parts of that message. */
  args?: string[]

  constructor(
    readonly kind: string,
    message: string,
    readonly field?: string,
  ) {
    super(message)
  }

  /** Reports whether the error is transient, so that a retry may succeed. */
  get retryable(): boolean {
    return retryableKinds.has(this.kind)
  }
}

const retryableKinds = new Set(['offline', 'unavailable', 'exhausted', 'unknown', 'moved', 'full'])

/** Returns an error whose message is an English text, usually the server's, in the user's language. */
export function translatedError(kind: string, english: string, field?: string): ApiError {
  // The API prefixes the parameter's name, which means nothing to the user.
  const detail = field && english.startsWith(`${field}: `) ? english.slice(field.length + 2) : english
  return Object.assign(new ApiError(kind, serverMessage(detail, kind), field), { detail })
}

export function toApiError(err: unknown): ApiError {
  if (err instanceof ApiError) return err
  return new ApiError('internal', err instanceof Error ? err.message : String(err))
}
