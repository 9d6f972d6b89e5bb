import type { Problem } from '../model/types'
import { t } from '../t'

/** Explains why an upload failed. The server's own message names the limit that a file exceeds. */
export function uploadProblem({ kind, message }: Problem): string {
  return t.uploadProblems[kind] ?? message
}
