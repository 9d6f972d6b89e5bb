import { listMembers } from '../groups/api'
import { channelNames, linkChannels } from '../messages/complete'
import { sleep } from './api'
import type { Channels } from './channels.svelte'
import { isGroupId } from './groups.svelte'
import { noMatch, rankName } from './match'
import { channelPath } from './paths'
import { fold, spans } from './spans'
import type * as T from './types'
import type { UserCache } from './users.svelte'
import type { WireUser } from './wire'

const findTimeoutMs = 250
const patientTimeoutMs = 5_000
/** A message is sent without links to unjoined channels if resolving their names takes longer. */
const linkTimeoutMs = 2_000
const linkNamesMax = 10
/** The server's limit on IDs per request. */
const idsMax = 200
/** The limits on the groups and users of one message whose membership is checked. */
const groupsMax = 20
const mentionedMax = 1_000
/** How long that check waits for a connection if the message is queued. */
const reconnectTimeoutMs = 3_600_000

interface Deps extends Pick<T.Workspace, 'api' | 'channels' | 'status'> {
  readonly channelList: Pick<Channels, 'find' | 'page'>
  readonly userCache: Pick<UserCache, 'find' | 'get' | 'update' | 'loadNames' | 'resolveUser' | 'getOrFetch'>
}

/** Finds users, channels and members by name, for autocomplete, browsing and the text of outgoing messages. */
export class Lookup {
  /** The known memberships of the channel that autocomplete last ranked for. */
  #ranked = { channelId: '', isMember: new Map<string, boolean>() }

  constructor(readonly ws: Deps) {}

  async find(text: string, options: T.FindOptions): Promise<T.Found> {
    const { limit = 10, kinds = ['channel', 'person'], channelId = '', preferred = [] } = options
    const { userCache, channelList } = this.ws
    const name = text.replace(/^[@＠]/, '')
    if (this.#ranked.channelId !== channelId) this.#ranked = { channelId, isMember: new Map() }
    const { isMember } = this.#ranked
    const channels = () => (kinds.includes('channel') ? channelList.find(text, limit) : [])
    // The cache can hold more matches than the limit, and ranks them only by name.
    const likely = () =>
      [...preferred, ...[...isMember].flatMap(([id, is]) => (is ? id : []))].map((id) => userCache.get(id))
    const users = () =>
      kinds.includes('person')
        ? [...new Set([...userCache.find(name, Infinity, likely()), ...userCache.find(name, idsMax)])]
        : []
    const loadUsers = async () => {
      if (channelId || users().length < limit) await this.users({ query: name })
      const unknown = users()
        .map((u) => u.id)
        .filter((id) => channelId && !isMember.has(id))
        .slice(0, idsMax)
      const members = await this.membersAmong(channelId, unknown)
      for (const id of unknown) isMember.set(id, members.has(id))
    }
    const loadMembers = async () => {
      for (const user of (await this.members(channelId, name)).items) isMember.set(user.id, true)
    }
    const loadChannels = async () => {
      const query = text.replace(/^[#＃]/, '')
      await this.browse({ query })
      // The server knows no abbreviations, but most begin like a word of the name.
      if (query.length > 3 && channels().length === 0) await this.browse({ query: query.slice(0, 3) })
    }
    if (!options.known) {
      const requests = Promise.allSettled([
        kinds.includes('person') && loadUsers(),
        kinds.includes('person') && channelId && loadMembers(),
        kinds.includes('channel') && text && channels().length < limit && loadChannels(),
      ])
      await Promise.race([requests, sleep(options.patient ? patientTimeoutMs : findTimeoutMs)])
    }
    const rank = (u: T.User) => {
      // An exact username stays first, so that Enter does not replace it with a member's longer name.
      if (fold(u.name) === fold(name)) return -1
      return preferred.includes(u.id) ? preferred.indexOf(u.id) : preferred.length + (isMember.get(u.id) ? 0 : 1)
    }
    const best = users()
      .sort((a, b) => rank(a) - rank(b))
      .slice(0, limit)
    return {
      channels: channels(),
      users: best,
      nonMembers: best.map((u) => u.id).filter((id) => isMember.get(id) === false),
    }
  }

  isName(name: string): boolean {
    return !!this.ws.userCache.resolveUser(name)
  }

  onMembersChanged(channelId: string): void {
    if (this.#ranked.channelId === channelId) this.#ranked.isMember.clear()
  }

  async users({ query = '', cursor = '' } = {}): Promise<T.Page<T.User>> {
    const { api, userCache } = this.ws
    const request = { q: query || undefined, after: cursor || undefined, limit: idsMax }
    const page = await api.get<{ users: WireUser[]; next?: string }>('/api/v1/users', request)
    const users = userCache.update(page.users)
    return { items: query ? userCache.find(query, idsMax, users) : users, next: page.next }
  }

  async browse({ query = '', cursor = '' } = {}): Promise<T.Page<T.ChannelInfo>> {
    const page = await this.ws.channelList.page('channels', {
      q: query.replace(/\s+/g, ' ') || undefined,
      after: cursor || undefined,
    })
    return { ...page, items: page.items.filter((c) => rankName(c.name, query) < noMatch) }
  }

  /** Returns a page of a list of users that the server sorts by name. */
  async sortedUsers(path: string, query: T.RequestOptions['query']): Promise<T.Page<T.User>> {
    const page = await this.ws.api.get<{ users: WireUser[]; next?: string }>(path, query)
    return { items: this.ws.userCache.update(page.users), next: page.next }
  }

  members(channelId: string, query = '', after?: string): Promise<T.Page<T.User>> {
    return this.sortedUsers(`${channelPath(channelId)}/users`, { q: query || undefined, after, limit: 100 })
  }

  async membersAmong(channelId: string, ids: readonly string[]): Promise<Set<string>> {
    if (ids.length === 0) return new Set()
    const query = { ids: ids.join(','), limit: idsMax }
    return new Set((await this.ws.api.get<{ user_ids: string[] }>(`${channelPath(channelId)}/members`, query)).user_ids)
  }

  /** Returns the active users whom a text mentions, by name or through a group, but who are not in the channel. */
  async nonMembers(channelId: string, text: string): Promise<T.User[]> {
    const { userCache } = this.ws
    const parts = spans(text)
    const deadline = Date.now() + reconnectTimeoutMs
    while (['offline', 'reconnecting'].includes(this.ws.status) && Date.now() < deadline) await sleep(2_000)
    await userCache.loadNames(parts.flatMap((s) => (s.kind === 'name' ? s.names : [])))
    const mentioned = parts.flatMap((s) => {
      if (s.kind === 'name') return s.names.map(userCache.resolveUser).find(Boolean) ?? []
      return s.kind === 'person' ? s.id : []
    })
    const ids = await this.#expandGroups([...new Set(mentioned)])
    const users: T.User[] = []
    while (ids.length > 0) {
      const batch = ids.splice(0, idsMax)
      const members = await this.membersAmong(channelId, batch)
      users.push(...(await Promise.all(batch.filter((id) => !members.has(id)).map((id) => userCache.getOrFetch(id)))))
    }
    return users.filter((u) => u.known && !u.inactive)
  }

  /** Replaces groups with their members. It skips a group that it cannot list, as a guest cannot. */
  async #expandGroups(ids: readonly string[]): Promise<string[]> {
    const users = new Set(ids.filter((id) => !isGroupId(id)))
    for (const group of ids.filter(isGroupId).slice(0, groupsMax)) {
      const page = await listMembers(this.ws, group, undefined, mentionedMax).catch(() => undefined)
      for (const id of page?.items ?? []) users.add(id)
    }
    return [...users].slice(0, mentionedMax)
  }

  /** Converts a full-width ＠ to @ if a name follows it, because the server knows only the latter. */
  async #narrowMentions(text: string): Promise<string> {
    const { userCache } = this.ws
    const parts = spans(text.replaceAll('＠', '@'))
    const names = parts.flatMap((s) => (s.kind === 'name' ? s.names : []))
    await Promise.race([userCache.loadNames(names), sleep(linkTimeoutMs)])
    let at = 0
    return parts
      .map((s) => {
        const typed = text.slice(at, (at += s.raw.length))
        return s.kind === 'name' && s.names.some(userCache.resolveUser) ? s.raw : typed
      })
      .join('')
  }

  /** Converts #names to links, including those of public channels that the user has not joined. */
  async linkChannels(text: string): Promise<string> {
    if (text.includes('＠')) text = await this.#narrowMentions(text)
    const names = channelNames(text).slice(0, linkNamesMax)
    if (names.length === 0) return text
    const channels: T.ChannelInfo[] = [...this.ws.channels]
    const requests = names.map(async (query) => channels.push(...(await this.browse({ query })).items))
    await Promise.race([Promise.allSettled(requests), sleep(linkTimeoutMs)])
    return linkChannels(text, { channels })
  }
}
