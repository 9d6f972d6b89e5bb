import type { Api } from './api'
import { filesPerMessage, type Attachments, type StoredFile, type Upload } from './file-types'
import { toApiError, type ApiError } from './problem'
import { discard, upload, type Transfer } from './transfer'
import type { Workspace } from './types'

/** Leaves some of the browser's six connections to an edge for other requests. */
const concurrentMax = 3

/** An attachment as it is saved for the next page load. */
export interface SavedUpload {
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
    const key = this.#prefix + timelineId
    const draft = this.#drafts.get(timelineId) ?? new AttachmentsModel(this, restore(key))
    draft.onChange = () => save(key, draft.saved)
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
  /** Called when an upload is added or removed, gets its ID, or ends. */
  onChange = (): void => undefined
  #canceled = false

  constructor(
    readonly uploads: Uploads,
    saved: readonly SavedUpload[],
  ) {
    this.items = $state.raw(saved.map((upload) => new UploadModel(this, upload)))
  }

  get saved(): SavedUpload[] {
    return this.items.map((u) => u.saved)
  }

  /** The files, once all are uploaded. */
  get stored(): StoredFile[] | undefined {
    const files = this.items.flatMap((u) => u.file ?? [])
    return files.length === this.items.length ? files : undefined
  }

  /** Whether an upload has failed, or the user has removed one since the last attempt. */
  get stopped(): boolean {
    return this.#canceled || this.items.some((u) => u.state === 'failed' || u.state === 'interrupted')
  }

  add(files: readonly File[]): number {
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
    this.#canceled = true
    this.items = this.items.filter((u) => u !== item)
    this.onChange()
  }

  retry(): void {
    this.#canceled = false
    for (const item of this.items) item.retry()
    this.onChange()
  }

  /** Moves the files to a new list, where their uploads continue. */
  take(): AttachmentsModel {
    const taken = new AttachmentsModel(this.uploads, [])
    for (const item of this.items) item.list = taken
    ;[taken.items, this.items] = [this.items, []]
    this.onChange()
    return taken
  }
}

function save(key: string, uploads: readonly SavedUpload[]): void {
  try {
    if (uploads.length > 0) sessionStorage.setItem(key, JSON.stringify(uploads))
    else sessionStorage.removeItem(key)
  } catch {
    // Storage is full or blocked, so the attachments stay in memory only.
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
    public list: AttachmentsModel,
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
    this.list.onChange()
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
    const { uploads } = this.list
    this.#source = source
    this.state = 'uploading'
    this.problem = undefined
    this.list.onChange()
    uploads.enqueue(async () => {
      try {
        this.file = await upload(uploads.ws.api, source, this, signal)
        this.state = 'done'
      } catch (err) {
        this.problem = toApiError(err)
        this.state = 'failed'
      }
      if (!signal.aborted) this.list.onChange()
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
    this.list.remove(this)
    if (this.id) discard(this.list.uploads.ws.api, this.id, this.state === 'done')
  }
}
