import type { Api } from './api'
import type { Store, Row } from './store'
import { fold } from './spans'
import type { Channel } from './types'
import type { WireChannel, WireReadState } from './wire'

/** A channel as stored in IndexedDB. */
interface ChannelRow extends Row {
  info: WireChannel
  unread: number
  mentions: number
  lastRead: string
  muted: boolean
  lastActivity: number
  marks: [string, string][]
}

export class ChannelModel implements Channel {
  name = $state('')
  topic = $state('')
  private = $state(false)
  isMember = $state(false)
  memberCount = $state(0)
  created = 0
  unread = $state(0)
  mentions = $state(0)
  muted = $state(false)
  hasDraft = $state(false)
  lastActivity = $state(0)
  /** The ID of the last read message. */
  lastRead = ''
  /** Read positions that the server has not acknowledged, by thread root ID ('' for the channel itself). */
  marks = new Map<string, string>()
  /** The ID of the latest message or reply received by this page that mentions the user. */
  lastMention = ''
  /** When the last message from another user arrived, by the local clock. */
  lastReceivedAt = 0
  info?: WireChannel
  /** The JSON of the last saved row, used to skip redundant writes. */
  #savedJson = ''

  constructor(readonly id: string) {}

  update(c: WireChannel): this {
    this.info = c
    this.name = c.name
    this.topic = c.topic
    this.private = c.private
    this.isMember = c.is_member
    this.memberCount = c.member_count
    this.created = Date.parse(c.created_ts)
    return this
  }

  /** Applies the server's read state unless it is behind the local one. Read positions only move forward. */
  applyReadState(s: WireReadState): void {
    const last = s.last_read_message_id ?? ''
    if (last < this.lastRead) return
    this.lastRead = last
    this.unread = s.unread_count
    this.mentions = s.mention_count
  }

  restore(r: ChannelRow): this {
    const { unread, mentions, lastRead, muted, lastActivity } = r
    Object.assign(this.update(r.info), { unread, mentions, lastRead, muted, lastActivity, marks: new Map(r.marks) })
    this.#savedJson = JSON.stringify(r)
    return this
  }

  /** Returns the row to save, or undefined if it has not changed since the last save. */
  row(): ChannelRow | undefined {
    if (!this.info) return undefined
    const info = { ...this.info, is_member: this.isMember, member_count: this.memberCount }
    const { id, unread, mentions, lastRead, muted, lastActivity } = this
    const row = { id, info, unread, mentions, lastRead, muted, lastActivity, marks: [...this.marks] }
    const text = JSON.stringify(row)
    if (text === this.#savedJson) return undefined
    this.#savedJson = text
    return row
  }
}

const order = new Intl.Collator(undefined, { numeric: true, sensitivity: 'base' })
const pageSize = 200
/** The server's maximum page size. */
const maxPageSize = 1_000
const pagesMax = 100
const saveDelayMs = 500

/** The channel cache. `mine` lists the channels that the user has joined. */
export class Channels {
  #all = $state.raw<ReadonlyMap<string, ChannelModel>>(new Map())
  readonly mine: readonly ChannelModel[] = $derived(
    [...this.#all.values()].filter((c) => c.isMember).sort((a, b) => order.compare(a.name, b.name)),
  )
  /** Placeholders for channels that were referenced before their metadata loaded. */
  #placeholders = new Map<string, ChannelModel>()
  #loaded = false
  #loading?: Promise<void>
  /** The IDs of the user's channels according to the stream. Undefined until the first hello. */
  #memberOf?: Set<string>
  #dirty = new Set<ChannelModel>()
  #timer?: ReturnType<typeof setTimeout>

  constructor(
    readonly api: Api,
    readonly store: Store,
  ) {}

  async open(): Promise<void> {
    const rows = await this.store.all<ChannelRow>('channels')
    this.#all = new Map(rows.map((r) => [r.id, new ChannelModel(r.id).restore(r)]))
  }

  get(id: string): ChannelModel | undefined {
    return this.#all.get(id)
  }

  update(infos: readonly WireChannel[]): ChannelModel[] {
    const fresh = infos
      .filter((c) => !this.#all.has(c.id))
      .map((c) => this.#placeholders.get(c.id) ?? new ChannelModel(c.id))
    if (fresh.length > 0) this.#all = new Map([...this.#all, ...fresh.map((c): [string, ChannelModel] => [c.id, c])])
    return infos.flatMap((info) => {
      const c = this.#all.get(info.id)?.update(info)
      if (c) this.markDirty(c)
      return c ?? []
    })
  }

  /** Returns a channel, or a placeholder that collects updates until its metadata loads. */
  getOrPlaceholder(id: string): ChannelModel {
    const c = this.#all.get(id) ?? this.#placeholders.get(id) ?? new ChannelModel(id)
    if (!c.info) this.#placeholders.set(id, c)
    return c
  }

  /** Returns a channel, fetching it if it is not cached. */
  async getOrFetch(id: string): Promise<ChannelModel> {
    const existing = this.#all.get(id)
    if (existing?.info) return existing
    const [c] = this.update([await this.api.get<WireChannel>(`/api/v1/channels/${encodeURIComponent(id)}`)])
    return c as ChannelModel
  }

  /** Applies the stream's list of the user's channels and loads any missing metadata. */
  async setMemberships(ids: ReadonlySet<string>): Promise<void> {
    this.#memberOf = new Set(ids)
    for (const c of this.#all.values()) {
      if (c.isMember === ids.has(c.id)) continue
      c.isMember = ids.has(c.id)
      this.markDirty(c)
    }
    await this.#loading?.catch(() => undefined)
    // Always load once, because cached names may be stale.
    if (!this.#loaded || [...ids].some((id) => !this.#all.has(id))) await this.load()
  }

  /** Handles a stream event that adds the user to a channel. */
  async gained(id: string, info?: WireChannel): Promise<void> {
    this.#memberOf?.add(id)
    if (info) this.update([{ ...info, is_member: true }])
    else if (this.#memberOf) await this.setMemberships(this.#memberOf)
  }

  lost(id: string): void {
    this.#memberOf?.delete(id)
    const c = this.#all.get(id)
    if (!c) return
    c.isMember = false
    this.markDirty(c)
  }

  /** Fetches the current names and topics of the user's channels. */
  load(): Promise<void> {
    this.#loading ??= this.#load().finally(() => (this.#loading = undefined))
    return this.#loading
  }

  async #load(): Promise<void> {
    let after: string | undefined
    for (let n = 0; n < pagesMax; n++) {
      const page = await this.page({ mine: true, after }, maxPageSize)
      // Older servers ignore `mine`, and the stream may have delivered a newer membership change.
      this.update(page.channels.filter((c) => c.is_member && (this.#memberOf?.has(c.id) ?? true)))
      after = page.next
      if (!after) break
    }
    this.#loaded = true
  }

  page(
    query: { mine?: boolean; q?: string; after?: string },
    limit = pageSize,
  ): Promise<{ channels: WireChannel[]; next?: string }> {
    return this.api.get('/api/v1/channels', { ...query, limit })
  }

  /** Returns the cached channels whose names contain the text, best match first. */
  find(text: string, limit: number): ChannelModel[] {
    const want = fold(text.replace(/^#/, ''))
    const rank = (name: string) => {
      const at = name.indexOf(want)
      return at < 0 ? 9 : name === want ? 0 : at === 0 ? 1 : /[-_.]/.test(name[at - 1] ?? '') ? 2 : 3
    }
    return [...this.#all.values()]
      .map((c) => ({ c, rank: rank(fold(c.name)) + (c.isMember ? 0 : 4) }))
      .filter((x) => x.rank < 9)
      .sort((a, b) => a.rank - b.rank || b.c.lastActivity - a.c.lastActivity || order.compare(a.c.name, b.c.name))
      .slice(0, limit)
      .map((x) => x.c)
  }

  markDirty(c: ChannelModel): void {
    this.#dirty.add(c)
    this.#timer ??= setTimeout(() => void this.save(), saveDelayMs)
  }

  async save(): Promise<void> {
    clearTimeout(this.#timer)
    this.#timer = undefined
    const rows = [...this.#dirty].map((c) => c.row()).filter((r) => r !== undefined)
    this.#dirty.clear()
    if (rows.length > 0) await this.store.transact([], () => ({ put: rows.map((r) => ['channels', r]) }))
  }
}
