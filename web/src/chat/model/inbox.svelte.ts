import { language } from '../../ui/language.svelte'
import type { Channels } from './channels.svelte'
import { Journal } from './journal'
import { Optimistic } from './optimistic.svelte'
import { channelPath, messagePath } from './paths'
import { toApiError } from './problem'
import type { Row, Store } from './store'
import type { Preferences, Workspace } from './types'
import type { InboxChange, WireInbox, WireThreadState } from './wire'

type Settings = Omit<WireInbox, 'unread_threads'>

const saveDelayMs = 500

interface Deps extends Pick<Workspace, 'api'> {
  readonly store: Pick<Store, 'get' | 'transact'>
  readonly channelList: Pick<Channels, 'mine' | 'getOrPlaceholder' | 'markDirty'>
  readonly threads: {
    readonly unread: readonly WireThreadState[]
    apply(state: WireThreadState): void
    replaceUnread(states: readonly WireThreadState[]): void
  }
}

/** Mirrors the server's inbox: mutes, saved messages, preferences and sections. It passes thread states to `Threads`. */
export class Inbox {
  #settings = $state.raw<Settings>({ muted_channel_ids: [], saved_message_ids: [], preferences: {} })
  readonly #muted = $derived(new Set(this.#settings.muted_channel_ids))
  readonly #saved = $derived(new Set(this.#settings.saved_message_ids))
  readonly #muting = new Optimistic<boolean>()
  readonly #saving = new Optimistic<boolean>()
  readonly #choosing = new Optimistic<Partial<Preferences>>()
  readonly #journal = new Journal<InboxChange>()
  readonly #local = localPreferences()
  #migration?: Promise<void>
  #timer?: ReturnType<typeof setTimeout>

  readonly sections = $derived(this.#settings.sections)
  readonly preferences: Preferences = $derived(
    Object.assign(
      { enterSends: true },
      this.#local,
      validPreferences(this.#settings.preferences),
      ...this.#choosing.all.map((c) => c.value),
    ),
  )

  constructor(readonly ws: Deps) {}

  async open(): Promise<void> {
    const row = await this.ws.store.get<WireInbox & Row>('about', 'inbox')
    if (row) this.#apply({ ...row, type: 'inbox' })
  }

  async load(): Promise<void> {
    await this.request<WireInbox>('GET', '/api/v1/inbox', (inbox) => this.#apply({ ...inbox, type: 'inbox' }))
    this.#migrateOnce()
  }

  #migrateOnce(): void {
    this.#migration ??= this.#migrate()
      .then(() => this.#reportLanguage())
      .catch(() => (this.#migration = undefined))
  }

  /** Uploads the mutes and preferences that earlier clients kept in this browser. The server's preferences win. */
  async #migrate(): Promise<void> {
    for (const c of this.ws.channelList.mine) {
      if (!c.mutedLocally) continue
      await this.mute(c.id, true).catch((err) => {
        if (toApiError(err).retryable) throw err
      })
    }
    const missing = Object.entries(this.#local).filter(([name]) => this.#settings.preferences[name] === undefined)
    if (missing.length > 0 && this.#choosing.all.length === 0) await this.setPreferences(Object.fromEntries(missing))
  }

  /** Stores the page's language for email, push notifications and Parleybot, unless the user has chosen one. */
  async #reportLanguage(): Promise<void> {
    const { browserLanguage = 'en' } = this.#settings.preferences
    if (this.preferences.language || browserLanguage === language.current) return
    await this.setPreferences({ browserLanguage: language.current })
  }

  /** Sends a request and applies its response, followed by the events that arrived in the meantime. */
  request<A>(method: string, path: string, apply: (response: A) => void, body?: unknown): Promise<void> {
    return this.#journal.run(
      () => this.ws.api.call<A>(method, path, { body }),
      (response, events) => {
        apply(response)
        for (const e of events) this.#apply(e)
        this.#scheduleSave()
      },
    )
  }

  onEvent(e: InboxChange): void {
    this.#journal.record(e)
    this.#apply(e)
    this.#scheduleSave()
    if (e.type === 'inbox') this.#migrateOnce()
  }

  #apply(e: InboxChange): void {
    if (e.type === 'thread_state') return this.ws.threads.apply(e)
    this.#settings = e
    this.ws.threads.replaceUnread(e.unread_threads)
  }

  isMuted(channelId: string): boolean {
    return this.#muting.get(channelId) ?? this.#muted.has(channelId)
  }

  mute(channelId: string, on: boolean): Promise<void> {
    return this.#muting.set(channelId, on, async () => {
      await this.#toggle('muted_channel_ids', channelId, on, `${channelPath(channelId)}/mute`)
      const c = this.ws.channelList.getOrPlaceholder(channelId)
      c.mutedLocally = false
      this.ws.channelList.markDirty(c)
    })
  }

  isSaved(messageId: string): boolean {
    return this.#saving.get(messageId) ?? this.#saved.has(messageId)
  }

  save(channelId: string, messageId: string, on: boolean): Promise<void> {
    const path = `${messagePath(channelId, messageId)}/save`
    return this.#saving.set(messageId, on, () => this.#toggle('saved_message_ids', messageId, on, path))
  }

  #toggle(list: 'muted_channel_ids' | 'saved_message_ids', id: string, on: boolean, path: string): Promise<void> {
    return this.request(on ? 'PUT' : 'DELETE', path, () => {
      const others = this.#settings[list].filter((other) => other !== id)
      this.#settings = { ...this.#settings, [list]: on ? [id, ...others] : others }
    })
  }

  setPreferences(change: Partial<Preferences>): Promise<void> {
    const preferences = Object.fromEntries(Object.entries(change).map(([name, value]) => [name, value ?? null]))
    const apply = (response: Pick<Settings, 'preferences'>) => (this.#settings = { ...this.#settings, ...response })
    return this.#choosing.set('', change, () => this.request('PATCH', '/api/v1/preferences', apply, { preferences }))
  }

  /** Sends a request that returns the sidebar's sections. */
  changeSections(method: string, path: string, body?: unknown): Promise<void> {
    const apply = ({ sections }: Pick<Settings, 'sections'>) => (this.#settings = { ...this.#settings, sections })
    return this.request(method, path, apply, body)
  }

  #scheduleSave(): void {
    this.#timer ??= setTimeout(() => void this.flush(), saveDelayMs)
  }

  /** Stores the inbox for the next start. */
  async flush(): Promise<void> {
    clearTimeout(this.#timer)
    this.#timer = undefined
    const row = { ...this.#settings, id: 'inbox', unread_threads: this.ws.threads.unread }
    await this.ws.store.transact([], () => ({ put: [['about', row]] })).catch(() => undefined)
  }
}

/** Selects the preferences that this client understands. Other clients can store any JSON. */
function validPreferences({
  enterSends,
  sound,
  plainText,
  skinTone,
  sortByActivity,
  notices,
  theme,
  language: chosen,
}: Record<string, unknown>): Partial<Preferences> {
  return {
    ...(typeof enterSends === 'boolean' && { enterSends }),
    ...(typeof sound === 'boolean' && { sound }),
    ...(typeof plainText === 'boolean' && { plainText }),
    ...(typeof skinTone === 'number' && { skinTone }),
    ...(Array.isArray(sortByActivity) && { sortByActivity }),
    ...((notices === 'mentions' || notices === 'none') && { notices }),
    ...(typeof theme === 'string' && { theme }),
    ...(typeof chosen === 'string' && { language: chosen }),
  }
}

function localPreferences(): Partial<Preferences> {
  try {
    return validPreferences({
      ...JSON.parse(localStorage.getItem('parley.preferences') ?? '{}'),
      theme: localStorage.getItem('parley.theme'),
      language: localStorage.getItem('parley.language'),
    })
  } catch {
    return {}
  }
}
