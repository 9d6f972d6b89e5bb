import { SvelteMap } from 'svelte/reactivity'
import { tailId } from './cache'
import { keysWith, type Drafts } from './drafts'
import { allPages } from './pages'
import { toApiError } from './problem'
import type { Workspace } from './types'
import type { WireDraft } from './wire'

/** A draft is uploaded after this long without typing. Deletions are uploaded immediately. */
const debounceMs = 2_000
const retryDelayMs = 30_000
const seqKey = 'parley:draft-seq'

/** What the browser knows about the server's copy of a draft. The local text has changes if it differs from `text`. */
interface SyncState {
  version: number
  text: string
  /** The last upload, until its response arrives. A retry has the same seq, so the server applies it only once. */
  sent?: { seq: number; text: string }
  /** A local text that the server has refused. It stays in this browser, and is uploaded again when it changes. */
  refused?: string
}

interface Deps extends Pick<Workspace, 'api' | 'session'> {
  readonly drafts: Pick<Drafts, 'get' | 'refresh' | 'replace' | 'save' | 'timelineIds'>
  readonly stream: { readonly isLive: boolean }
}

/**
 * Synchronizes drafts with the server. It replaces a local draft only if that has no changes. Its state is in
 * localStorage, which all tabs share.
 */
export class DraftSync {
  /** The newest copies that the server has reported. */
  readonly #remote = new Map<string, WireDraft>()
  /** The drafts whose upload is scheduled or in progress. */
  readonly #timers = new Map<string, ReturnType<typeof setTimeout>>()
  /** The states that localStorage has refused. */
  readonly #unsaved = new Map<string, SyncState | undefined>()
  /** Makes `isRefused` reactive. */
  readonly #refused = new SvelteMap<string, string | undefined>()
  #queue = Promise.resolve()
  #stopped = false

  constructor(
    readonly ws: Deps,
    readonly prefix: string,
  ) {
    globalThis.document?.addEventListener('visibilitychange', this.#flush)
  }

  onEdit(id: string): void {
    this.#schedule(id, this.ws.drafts.get(id) ? debounceMs : 0)
  }

  onRemote(draft: WireDraft): void {
    const id = tailId(draft.channel_id, draft.thread_root)
    if (draft.draft_version >= (this.#remote.get(id)?.draft_version ?? 0)) this.#remote.set(id, draft)
    this.#reconcile(id)
  }

  /** Reports whether a draft exists only in this browser, because the server has refused it. */
  isRefused(id: string): boolean {
    this.#refused.get(id)
    return this.#read(id).refused === this.ws.drafts.get(id)
  }

  /** Loads the server's drafts, and uploads the changes that were made offline. */
  async load(): Promise<void> {
    const before = new Map([...keysWith(this.prefix), ...this.ws.drafts.timelineIds].map((id) => [id, this.#read(id)]))
    this.#remote.clear()
    for (const id of before.keys()) this.#reconcile(id)
    const apply = (draft: WireDraft) => {
      const id = tailId(draft.channel_id, draft.thread_root)
      // After a restore from backup, the local text is the newer one.
      if (draft.draft_version < (before.get(id)?.version ?? 0))
        this.#write(id, { version: draft.draft_version, text: draft.text })
      before.delete(id)
      this.onRemote(draft)
    }
    for (const page of await allPages<{ drafts: WireDraft[] }>(this.ws.api, '/api/v1/drafts'))
      page.drafts.forEach(apply)
    for (const [id, { version }] of [...before]) {
      const state = this.#read(id)
      if (state.version !== version || this.#hasChanges(id, state)) continue
      if (!state.text) this.#write(id, undefined)
      // The version shows whether an unlisted draft was deleted or lost.
      else await this.#request('GET', id).then(apply, () => undefined)
    }
  }

  #hasChanges(id: string, state: SyncState): boolean {
    this.ws.drafts.refresh(id)
    return !!state.sent || this.ws.drafts.get(id) !== state.text
  }

  #reconcile(id: string): void {
    const [state, remote] = [this.#read(id), this.#remote.get(id)]
    if (this.#stopped || this.#timers.has(id) || this.isRefused(id)) return
    // The delay also lets another tab finish storing a text and its state.
    if (this.#hasChanges(id, state)) return this.#schedule(id, debounceMs)
    if (!remote || remote.draft_version <= state.version) return
    this.#write(id, { version: remote.draft_version, text: remote.text })
    this.ws.drafts.replace(id, remote.text)
  }

  #schedule(id: string, delayMs: number): void {
    clearTimeout(this.#timers.get(id))
    const run = async () => {
      if (this.#timers.get(id) !== timer) return
      const done = this.ws.stream.isLive && (await this.#upload(id))
      if (this.#timers.get(id) !== timer) return
      this.#timers.delete(id)
      if (done) this.#reconcile(id)
      // Without a connection, the next `load` resumes the upload.
      else if (this.ws.stream.isLive) this.#schedule(id, retryDelayMs)
    }
    const timer = setTimeout(() => (this.#queue = this.#queue.then(run, run)), delayMs)
    this.#timers.set(id, timer)
  }

  /** Uploads early when the user leaves the page, possibly for another device. */
  #flush = (): void => {
    for (const id of [...this.#timers.keys()]) this.#schedule(id, 0)
  }

  /** Uploads a draft if it has changes. Returns false if the request should be retried. */
  async #upload(id: string): Promise<boolean> {
    const { drafts, session } = this.ws
    const state = this.#read(id)
    if (!this.#hasChanges(id, state)) return true
    const text = drafts.get(id)
    drafts.save()
    const sent = state.sent?.text === text ? state.sent : { seq: nextSeq(), text }
    this.#write(id, { ...state, sent })
    // Another tab may start a later upload, which then updates the state.
    const isLatest = () => !this.#stopped && this.#read(id).sent?.seq === sent.seq
    try {
      const saved = await this.#request('PUT', id, {
        text,
        draft_version: state.version,
        client_id: session,
        client_seq: sent.seq,
      })
      if (!isLatest()) return true
      const refused = saved.conflict && text ? text : undefined
      this.#write(id, { version: saved.draft_version, text: saved.text, refused })
      if (!refused && saved.text !== text && drafts.get(id) === text) drafts.replace(id, saved.text)
    } catch (err) {
      const { retryable, kind } = toApiError(err)
      if (retryable || kind === 'unauthentic') return false
      if (isLatest()) this.#write(id, text ? { ...state, refused: text } : undefined)
    }
    return true
  }

  #request(method: string, id: string, fields?: object): Promise<WireDraft & { conflict?: boolean }> {
    const [channelId = '', thread_root] = id.split('/')
    const options = fields ? { body: { ...fields, thread_root } } : { query: { thread_root } }
    return this.ws.api.call(method, `/api/v1/drafts/${encodeURIComponent(channelId)}`, options)
  }

  #read(id: string): SyncState {
    const state = this.#unsaved.has(id) ? this.#unsaved.get(id) : stored<SyncState>(this.prefix + id)
    return state ?? { version: 0, text: '' }
  }

  #write(id: string, state: SyncState | undefined): void {
    this.#refused.set(id, state?.refused)
    if (store(this.prefix + id, state)) this.#unsaved.delete(id)
    else this.#unsaved.set(id, state)
  }

  stop(): void {
    this.#stopped = true
    this.#timers.forEach(clearTimeout)
    this.#timers.clear()
    globalThis.document?.removeEventListener('visibilitychange', this.#flush)
  }

  /** Deletes the local state. The server keeps its drafts. */
  clear(): void {
    for (const id of keysWith(this.prefix)) this.#write(id, undefined)
  }
}

/** Returns a number that increases in all tabs, also if the clock is set back. */
function nextSeq(): number {
  const seq = Math.max(Date.now(), (stored<number>(seqKey) ?? 0) + 1)
  store(seqKey, seq)
  return seq
}

function stored<T>(key: string): T | undefined {
  try {
    return JSON.parse(localStorage.getItem(key) ?? 'null') ?? undefined
  } catch {
    return undefined
  }
}

/** Stores a value, or removes it if it is undefined. Returns false if the storage is full or blocked. */
function store(key: string, value: unknown): boolean {
  try {
    if (value === undefined) localStorage.removeItem(key)
    else localStorage.setItem(key, JSON.stringify(value))
    return true
  } catch {
    return false
  }
}
