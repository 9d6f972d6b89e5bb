/** The model's interface for a workspace's custom emoji. See types.ts for the conventions. */
import type { StoredFile } from './file-types'

/** A custom emoji or an alias, as the API describes it. */
export interface CustomEmoji {
  readonly name: string
  /** The image. An alias for a standard emoji has none. */
  readonly file_id?: string
  readonly alias_for?: string
  readonly creator_id?: string
}

export interface CustomEmojiTable {
  /** Returns undefined while the emoji loads, and if it does not exist. */
  get(name: string): CustomEmoji | undefined
  /** All emoji, sorted by name. They load on first use. */
  readonly all: readonly CustomEmoji[] | undefined
  /** Waits until `all` has loaded. */
  load(): Promise<void>
  /** Reloads the emoji that are in use, after the user has changed some. */
  refresh(): void
  upload(image: File, signal: AbortSignal): Promise<StoredFile>
}
