/** The model's interface for files. See types.ts for the conventions. */
import type { Feed, Problem, User } from './types'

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

export interface Files {
  /** Returns a URL for an `<img>` or a link, or '' after failover. Such URLs work only at the edge that set the cookie. */
  url(fileId: string, variant: FileVariant): string
  /** Returns the URL of a file's content if the page's own edge has recovered since a failover, and '' otherwise. */
  recoveredUrl(fileId: string): Promise<string>
  /** Fetches an image from any edge, with retries, and returns a `blob:` URL that the model owns. */
  imageUrl(fileId: string, variant: FileVariant): Promise<string>
  /** Fetches a file from any edge. The blob is untyped, so the browser never renders it as a page. */
  download(fileId: string): Promise<Blob>
  /** Returns the files of a channel and its threads, newest first. */
  list(channelId: string): Feed<FileEntry>
  /** Returns the workspace's storage use in bytes. A quota of 0 means unlimited. */
  usage(): Promise<{ readonly used: number; readonly quota: number }>
}

export interface FileEntry {
  readonly file: StoredFile
  readonly author: User
  readonly time: number
  readonly message: { readonly id: string; readonly channelId: string; readonly threadRoot: string }
}

/** The files of a draft. Uploads continue while the user is in another channel. */
export interface Attachments {
  readonly items: readonly Upload[]
  /** Starts uploading files. Returns how many it left out because the message is full. */
  add(files: readonly File[]): number
  /** Calls `send` with the files once all are uploaded, and empties the list. A failure or change cancels this. */
  sendWhenReady(send: (files: readonly StoredFile[]) => void): void
  /** True while `sendWhenReady` waits for uploads. */
  readonly waiting: boolean
  stopWaiting(): void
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
