import { ChannelModel, type ChannelRow, type ChannelDeps } from './channel.svelte'
import { filtered, stable } from './chunked.svelte'
import type { Drafts } from './drafts'
import { Journal } from './journal'
import { channelPath } from './paths'
import { toApiError } from './problem'
import { noMatch, rankName } from './match'
import type { Store, Writes } from './store'
import type { Message, Page, RequestOptions, Workspace } from './types'
import type { UserCache } from './users.svelte'
import type { ChannelChange, WireChannel } from './wire'

const order = new Intl.Collator(undefined, { numeric: true, sensitivity: 'base' })
const pageSize = 200
/** The server's maximum page size. */
const maxPageSize = 1_000
const pagesMax = 100
const saveDelayMs = 500

interface Deps extends ChannelDeps, Pick<Workspace, 'api'> {
  readonly store: Pick<Store, 'all' | 'transact'>
  readonly drafts: Pick<Drafts, 'get'>
  readonly userCache: Pick<UserCache, 'retry'>
  readonly sync: { onAccessLost(channelId: string): void }
}

/** The channel cache. */
export class Channels {
  #all = $state.raw<ReadonlyMap<string, ChannelModel>>(new Map())
  readonly #mine = filtered(
    () => [...this.#all.values()],
    (c) => c.isMember,
  )
  readonly #joined = filtered(this.#mine, (c) => !c.direct && c.listed)
  readonly #directs = filtered(this.#mine, (c) => c.direct && c.listed)
  readonly #joinedByName = stable(() => sortBy(this.#joined(), (c) => c.name, order.compare))
  readonly #directsByActivity = stable(() =>
    sortBy(
      this.#directs(),
      (c) => c.lastActivity || c.created,
      (a, b) => b - a,
    ),
  )
  readonly #journal = new Journal<ChannelChange>()
  readonly #fetching = new Map<string, Promise<ChannelModel>>()
  /** Placeholders for channels that were referenced before their metadata loaded. */
  #placeholders = new Map<string, ChannelModel>()
  /** Whether both lists have arrived from the server at least once. */
  loaded = $state(false)
  #loading?: Promise<void>
  #dirty = new Set<ChannelModel>()
  #timer?: ReturnType<typeof setTimeout>

  constructor(readonly ws: Deps) {}

  /** All of the user's known channels and direct conversations. */
  get mine(): readonly ChannelModel[] {
    return this.#mine()
  }
  get joined(): readonly ChannelModel[] {
    return this.#joinedByName()
  }
  get directs(): readonly ChannelModel[] {
    return this.#directsByActivity()
  }

  async open(): Promise<void> {
    const rows = await this.ws.store.all<ChannelRow>('channels')
    this.#all = new Map(rows.map((r) => [r.id, this.getOrPlaceholder(r.id).restore(r)]))
    for (const c of this.#all.values()) {
      this.#placeholders.delete(c.id)
      c.hasDraft = this.ws.drafts.get(c.id).trim() !== ''
    }
    this.revokeUnreadable()
  }

  /** Erases the channels that the user may not read. A change of role can arrive after the `lost` events that it caused. */
  revokeUnreadable(): void {
    for (const c of this.#all.values()) if (!c.isMember && !c.noAccess && this.#needsMembership(c)) this.#revoke(c)
  }

  #needsMembership(c: ChannelModel): boolean {
    return c.private || this.ws.me.guest
  }

  get(id: string): ChannelModel | undefined {
    return this.#all.get(id)
  }

  update(infos: readonly WireChannel[]): ChannelModel[] {
    const channels = infos.map((info) => Object.assign(this.getOrPlaceholder(info.id), { info, noAccess: false }))
    this.#add(channels)
    return channels
  }

  #add(channels: readonly ChannelModel[]): void {
    const fresh = channels.filter((c) => this.#placeholders.delete(c.id))
    if (fresh.length > 0) this.#all = new Map([...this.#all, ...fresh.map((c): [string, ChannelModel] => [c.id, c])])
    for (const c of channels) this.markDirty(c)
  }

  /** Returns a channel, or a placeholder that collects updates until its metadata loads. */
  getOrPlaceholder(id: string): ChannelModel {
    let c = this.#all.get(id) ?? this.#placeholders.get(id)
    if (!c) this.#placeholders.set(id, (c = new ChannelModel(this.ws, id)))
    return c
  }

  /** Returns a channel, fetching it if it is not cached. */
  async getOrFetch(id: string): Promise<ChannelModel> {
    return this.#all.get(id) ?? this.fetch(id)
  }

  /** Fetches a channel in the background unless the channel list provides it. */
  prefetch(id: string): void {
    if (!this.#all.has(id))
      void Promise.resolve(this.#loading)
        .then(() => this.getOrFetch(id))
        .catch(() => undefined)
  }

  /** Fetches a channel. If the server denies access, the result has `noAccess` set. */
  fetch(id: string): Promise<ChannelModel> {
    const request = async () => {
      try {
        return await this.ws.api.get<WireChannel>(channelPath(id))
      } catch (err) {
        if (!['not_found', 'denied'].includes(toApiError(err).kind)) throw err
      }
    }
    const apply = (info: WireChannel | undefined, events: readonly ChannelChange[]) => {
      const c = this.getOrPlaceholder(id)
      if (!info && !events.some((e) => e.event === 'gained')) this.#revoke(c)
      this.#applyResponse(info ? [info] : [], events)
      return c
    }
    const fetching =
      this.#fetching.get(id) ?? this.#journal.run(request, apply, id).finally(() => this.#fetching.delete(id))
    this.#fetching.set(id, fetching)
    return fetching
  }

  /** Adds each message's channel, and omits the messages that the user can no longer read. */
  async attach<E extends { message: Message }>(entries: readonly E[]): Promise<(E & { channel: ChannelModel })[]> {
    const all = await Promise.all(
      entries.map(async (e) => ({ ...e, channel: await this.getOrFetch(e.message.channelId) })),
    )
    return all.filter((e) => !e.channel.noAccess)
  }

  /** Sends an idempotent request that returns a channel. */
  request(method: string, path: string, body?: unknown, options: RequestOptions = {}): Promise<ChannelModel> {
    return this.#journal.run(
      () => this.ws.api.call<WireChannel>(method, path, { ...options, body }),
      (info, events) => this.#applyResponse([info], events)[0] as ChannelModel,
    )
  }

  page(list: 'channels' | 'dms', query: RequestOptions['query'], limit = pageSize): Promise<Page<ChannelModel>> {
    return this.#journal.run(
      () => this.ws.api.get<{ channels: WireChannel[]; next?: string }>(`/api/v1/${list}`, { ...query, limit }),
      (page, events) => ({ items: this.#applyResponse(page.channels, events), next: page.next }),
    )
  }

  #applyResponse(infos: readonly WireChannel[], events: readonly ChannelChange[]): ChannelModel[] {
    const channels = this.update(infos)
    const ids = new Set(infos.map((c) => c.id))
    for (const e of events) if (ids.has(e.channel_id)) this.#apply(e)
    return channels
  }

  /** Applies the stream's list of the user's channels. It reloads their metadata if any is missing or `stale` is set. */
  async setMemberships(ids: ReadonlySet<string>, stale: boolean): Promise<void> {
    const reconcile = (c: ChannelModel) => {
      if (c.live === ids.has(c.id)) return
      stale = true
      this.onEvent({ type: 'channel', channel_id: c.id, event: c.live ? 'lost' : 'gained', closed: c.direct })
    }
    this.#all.forEach(reconcile)
    await this.#loading?.catch(() => undefined)
    // Always load once, because cached names may be stale.
    if (stale || !this.loaded || [...ids].some((id) => !this.#all.has(id))) await this.load()
  }

  onEvent(e: ChannelChange, replayed = false): void {
    const c = this.getOrPlaceholder(e.channel_id)
    // A guest can look up only the users with whom they share a channel.
    if (this.ws.me.guest && (e.event === 'member_joined' || e.event === 'gained')) this.ws.userCache.retry()
    if (e.event === 'member_joined' || e.event === 'member_left') {
      const count = e.user_ids?.length ?? 0
      // The user's own join follows a `gained` event, whose count already includes it.
      const counted = e.event === 'member_joined' && e.user_ids?.includes(this.ws.me.id)
      if (!c.direct && !counted)
        this.#patch(c, { member_count: c.memberCount + (e.event === 'member_joined' ? count : -count) })
      return
    }
    // A replayed event may be older than the known topic, and so differ from it without having changed it.
    if (!replayed && c.info && e.settings && e.settings.topic !== c.topic)
      c.topicChange = { topic: e.settings.topic, by: e.by }
    this.#journal.record(e, c.id)
    if (e.channel) this.update([e.channel])
    this.#apply(e)
    if (e.event === 'gained' && !c.info) void this.fetch(c.id).catch(() => undefined)
  }

  #apply(e: ChannelChange): void {
    const c = this.getOrPlaceholder(e.channel_id)
    switch (e.event) {
      case 'updated':
        return this.#patch(c, e.settings ? { bookmarks_version: undefined, ...e.settings } : {})
      case 'gained':
        c.noAccess = false
        return this.#patch(c, { is_member: true, closed: false })
      case 'lost':
        if (e.closed) return this.#patch(c, { closed: true })
        return this.#needsMembership(c) ? this.#revoke(c) : this.#patch(c, { is_member: false })
      case 'deleted':
        return this.#revoke(c)
    }
  }

  #patch(c: ChannelModel, change: Partial<WireChannel>): void {
    if (c.info) c.info = { ...c.info, ...change }
    this.markDirty(c)
  }

  #revoke(c: ChannelModel): void {
    Object.assign(c, { noAccess: true, unread: 0, topLevelMentions: 0 })
    this.#patch(c, { is_member: false, topic: '' })
    this.#add([c])
    this.ws.sync.onAccessLost(c.id)
  }

  /** Fetches the current metadata of the user's channels and open conversations. */
  load(): Promise<void> {
    this.#loading ??= Promise.all([this.#loadAll('channels', { mine: true }), this.#loadAll('dms', { open: true })])
      .then(() => void (this.loaded = true))
      .finally(() => (this.#loading = undefined))
    return this.#loading
  }

  async #loadAll(list: 'channels' | 'dms', query: RequestOptions['query']): Promise<void> {
    let after: string | undefined
    for (let n = 0; n < pagesMax; n++) {
      after = (await this.page(list, { ...query, after }, maxPageSize)).next
      if (!after) break
    }
  }

  /** Returns the cached channels whose names contain the text, best match first. */
  find(text: string, limit: number): ChannelModel[] {
    const want = text.replace(/^[#＃]/, '')
    return [...this.#all.values()]
      .filter((c) => !c.direct && !c.noAccess && (c.isMember || !this.ws.me.guest))
      .map((c) => ({ c, rank: rankName(c.name, want) }))
      .filter((x) => x.rank < noMatch)
      .map(({ c, rank }) => ({ c, rank: rank + (c.isMember && !c.archived ? 0 : 3.5) }))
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
    const rows = [...this.#dirty].flatMap((c) => c.row() ?? []).filter((r) => !this.get(r.id)?.noAccess)
    const lost = [...this.#dirty].filter((c) => c.noAccess)
    this.#dirty.clear()
    const writes: Writes = { put: rows.map((r) => ['channels', r]), drop: lost.map((c) => ['channels', c.id]) }
    // If the write fails, the next start shows older names and counts until it has connected.
    if (rows.length + lost.length > 0) await this.ws.store.transact([], () => writes).catch(() => undefined)
  }
}

/** Returns the channels sorted by a key, which it reads only once for each. */
function sortBy<K>(channels: readonly ChannelModel[], key: (c: ChannelModel) => K, compare: (a: K, b: K) => number) {
  return channels
    .map((c) => ({ c, key: key(c) }))
    .sort((a, b) => compare(a.key, b.key))
    .map(({ c }) => c)
}
