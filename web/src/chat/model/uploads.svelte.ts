import type { Api } from './api'
import { filesPerMessage, type Attachments, type StoredFile, type Upload } from './file-types'
import { toApiError, type ApiError } from './problem'
import { discard, upload, type Transfer } from './transfer'
import type { Workspace } from './types'

/** Leaves some of the browser's six connections to an edge for other requests. */
const concurrentMax = 3

/** An attachment as it is saved for the next page load. */
interface SavedUpload {
  id: string
  name: string
  size: number
  lastModified: number
  file?: StoredFile
}

interface Deps extends Pick<Workspace, 'id'> {
  readonly api: Api
}

/**
 * Runs the uploads of a workspace's drafts. It saves them in sessionStorage, so that they survive a reload but two tabs
 * never write to the same upload.
 */
export class Uploads {
  readonly #drafts = new Map<string, AttachmentsModel>()
  readonly #queue: (() => Promise<void>)[] = []
  #running = 0

  constructor(readonly ws: Deps) {}

  get #prefix(): string {
    return `parley:attachments:${this.ws.id}:`
  }

  of(timelineId: string): AttachmentsModel {
    const draft = this.#drafts.get(timelineId) ?? new AttachmentsModel(this, this.#prefix + timelineId)
    this.#drafts.set(timelineId, draft)
    return draft
  }

  /** Runs a job when fewer than `concurrentMax` are running. The job must not reject. */
  enqueue(job: () => Promise<void>): void {
    this.#queue.push(job)
    if (this.#running < concurrentMax) void this.#work()
  }

  async #work(): Promise<void> {
    if (this.#running++ === 0) globalThis.addEventListener?.('beforeunload', this.#confirmUnload)
    for (let job = this.#queue.shift(); job; job = this.#queue.shift()) await job()
    if (--this.#running === 0) globalThis.removeEventListener?.('beforeunload', this.#confirmUnload)
  }

  #confirmUnload = (event: Event): void => event.preventDefault()

  stop(): void {
    for (const draft of this.#drafts.values()) for (const item of draft.items) item.abort()
  }

  /** Deletes the saved attachments of all drafts. */
  clear(): void {
    try {
      for (const key of Object.keys(sessionStorage)) if (key.startsWith(this.#prefix)) sessionStorage.removeItem(key)
    } catch {
      // Storage is blocked, so nothing was saved.
    }
  }
}

export class AttachmentsModel implements Attachments {
  items: readonly UploadModel[]
  #send = $state.raw<(files: readonly StoredFile[]) => void>()

  constructor(
    readonly uploads: Uploads,
    readonly key: string,
  ) {
    this.items = $state.raw(restore(key).map((saved) => new UploadModel(this, saved)))
  }

  get waiting(): boolean {
    return this.#send !== undefined
  }

  add(files: readonly File[]): number {
    this.stopWaiting()
    let omitted = 0
    for (const file of files) {
      const { name, size, lastModified } = file
      let item = this.items.find((u) => u.canResume(file))
      if (!item && this.items.length < filesPerMessage) {
        item = new UploadModel(this, { id: '', name, size, lastModified })
        this.items = [...this.items, item]
      }
      if (item) item.start(file)
      else omitted++
    }
    return omitted
  }

  remove(item: UploadModel): void {
    this.stopWaiting()
    this.items = this.items.filter((u) => u !== item)
    this.save()
  }

  sendWhenReady(send: (files: readonly StoredFile[]) => void): void {
    this.#send = send
    this.onSettled()
  }

  stopWaiting(): void {
    this.#send = undefined
  }

  /** Sends the waiting message if the last upload has finished. */
  onSettled(): void {
    if (this.items.some((u) => u.state === 'failed' || u.state === 'interrupted')) this.stopWaiting()
    const send = this.#send
    const files = this.items.flatMap((u) => u.file ?? [])
    if (send && files.length === this.items.length) {
      this.stopWaiting()
      this.items = []
      send(files)
    }
    this.save()
  }

  save(): void {
    try {
      if (this.items.length > 0) sessionStorage.setItem(this.key, JSON.stringify(this.items.map((u) => u.saved)))
      else sessionStorage.removeItem(this.key)
    } catch {
      // Storage is full or blocked, so the attachments stay in memory only.
    }
  }
}

function restore(key: string): SavedUpload[] {
  try {
    return JSON.parse(sessionStorage.getItem(key) ?? '[]') as SavedUpload[]
  } catch {
    return []
  }
}

class UploadModel implements Upload, Transfer {
  readonly name: string
  readonly size: number
  state: Upload['state']
  file: StoredFile | undefined
  sent = $state(0)
  problem = $state.raw<ApiError>()
  #id: string
  #source?: File
  #controller?: AbortController
  readonly #lastModified: number

  constructor(
    readonly draft: AttachmentsModel,
    saved: SavedUpload,
  ) {
    this.name = saved.name
    this.size = saved.size
    this.state = $state(saved.file ? 'done' : 'interrupted')
    this.file = $state.raw(saved.file)
    this.#id = saved.id
    this.#lastModified = saved.lastModified
  }

  get id(): string {
    return this.#id
  }

  set id(id: string) {
    this.#id = id
    this.draft.save()
  }

  get saved(): SavedUpload {
    return { id: this.id, name: this.name, size: this.size, lastModified: this.#lastModified, file: this.file }
  }

  canResume({ name, size, lastModified }: File): boolean {
    const stopped = this.state === 'failed' || this.state === 'interrupted'
    return stopped && name === this.name && size === this.size && lastModified === this.#lastModified
  }

  start(source: File): void {
    const { signal } = (this.#controller = new AbortController())
    const { uploads } = this.draft
    this.#source = source
    this.state = 'uploading'
    this.problem = undefined
    this.draft.save()
    uploads.enqueue(async () => {
      try {
        this.file = await upload(uploads.ws.api, source, this, signal)
        this.state = 'done'
      } catch (err) {
        this.problem = toApiError(err)
        this.state = 'failed'
      }
      if (!signal.aborted) this.draft.onSettled()
    })
  }

  retry(): void {
    if (this.state === 'failed' && this.#source) this.start(this.#source)
  }

  abort(): void {
    this.#controller?.abort()
  }

  remove(): void {
    this.abort()
    this.draft.remove(this)
    if (this.id) discard(this.draft.uploads.ws.api, this.id, this.state === 'done')
  }
}
