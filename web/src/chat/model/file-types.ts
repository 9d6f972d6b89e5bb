/** The model's interface for stored files and uploads. See types.ts for the conventions. */
import type { Problem } from './problem'

/** An uploaded file. It never changes. */
export interface StoredFile {
  readonly id: string
  /** User input, which must be rendered as text. */
  readonly name: string
  /** The media type that the server detected from the content. */
  readonly type: string
  readonly size: number
  /** The dimensions of an image in pixels, as displayed. */
  readonly width?: number
  readonly height?: number
  readonly thumbnail?: boolean
}

export type FileVariant = 'content' | 'thumbnail'

/** The files of a draft, or of a message that waits for them. Uploads continue while the user is in another channel. */
export interface Attachments {
  readonly items: readonly Upload[]
  /** Starts uploading files. Returns how many it left out because the message is full. */
  add(files: readonly File[]): number
}

export interface Upload {
  readonly name: string
  readonly size: number
  /** An upload is `interrupted` after a page reload. It resumes when the user adds the same file again. */
  readonly state: 'uploading' | 'done' | 'failed' | 'interrupted'
  /** The number of bytes sent. */
  readonly sent: number
  /** Set in the `failed` state. The kind is `unreadable` if the browser could not read the file. */
  readonly problem?: Problem
  /** Set in the `done` state. */
  readonly file?: StoredFile
  /** Resumes a failed upload. */
  retry(): void
  /** Cancels the upload and deletes its data from the server. */
  remove(): void
}

/** The server's limit on files per message. */
export const filesPerMessage = 10
