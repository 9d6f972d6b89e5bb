import type { StoredFile } from '../../model/file-types'
import type { Files } from '../../model/types'

const positionsMax = 100

/** Lets audio and video outlast the message that started them. */
class Playback {
  /** The file that was playing when its message left the screen. A floating player continues it. */
  detached = $state.raw<{ files: Files; file: StoredFile }>()
  readonly #positions = new Map<string, number>()

  /** Returns the time in seconds at which a file was last playing. */
  position(fileId: string): number {
    return this.#positions.get(fileId) ?? 0
  }

  remember(fileId: string, seconds: number): void {
    this.#positions.delete(fileId)
    this.#positions.set(fileId, seconds)
    if (this.#positions.size > positionsMax) this.#positions.delete(this.#positions.keys().next().value ?? '')
  }
}

export const playback = new Playback()
