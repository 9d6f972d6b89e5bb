import { listMembers } from '../groups/api'
import { channelNames, linkChannels } from '../messages/complete'
import { sleep } from './api'
import type { Channels } from './channels.svelte'
import { isGroupId } from './groups.svelte'
import { channelPath } from './paths'
import { fold, spans } from './spans'
import type * as T from './types'
import type { UserCache } from './users.svelte'
import type { WireUser } from './wire'

const findTimeoutMs = 250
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
  readonly userCache: Pick<UserCache, 'find' | 'update' | 'loadNames' | 'resolveUser' | 'getOrFetch'>
}

/** Finds users, channels and members by name, for autocomplete, browsing and the text of outgoing messages. */
export class Lookup {
  /** The known memberships of the channel that autocomplete last ranked for. */
  #ranked = { channelId: '', isMember: new Map<string, boolean>() }

  constructor(readonly ws: Deps) {}

  async find(text: string, options: T.FindOptions): Promise<T.Found> {
    const { limit = 10, kinds = ['channel', 'person'], channelId = '' } = options
    const { userCache, channelList } = this.ws
    const name = text.replace(/^@/, '')
    if (this.#ranked.channelId !== channelId) this.#ranked = { channelId, isMember: new Map() }
    const { isMember } = this.#ranked
    const channels = () => (kinds.includes('channel') ? channelList.find(text, limit) : [])
    const users = () => (kinds.includes('person') ? userCache.find(name, idsMax) : [])
    const loadUsers = async () => {
      if (channelId || users().length < limit) await this.users({ query: name })
      const unknown = users()
        .map((u) => u.id)
        .filter((id) => channelId && !isMember.has(id))
      const members = await this.#membersAmong(channelId, unknown)
      for (const id of unknown) isMember.set(id, members.has(id))
    }
    if (!options.known) {
      const requests = Promise.allSettled([
        kinds.includes('person') && loadUsers(),
        kinds.includes('channel') &&
          text &&
          channels().length < limit &&
          this.browse({ query: text.replace(/^#/, '') }),
      ])
      await Promise.race([requests, sleep(findTimeoutMs)])
    }
    // An exact username stays first, so that Enter does not replace it with a member's longer name.
    const rank = (u: T.User) => (fold(u.name) === fold(name) ? 0 : isMember.get(u.id) ? 1 : 2)
    return {
      channels: channels(),
      users: users()
        .sort((a, b) => rank(a) - rank(b))
        .slice(0, limit),
    }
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
    const page = await this.ws.channelList.page('channels', { q: query || undefined, after: cursor || undefined })
    return { ...page, items: page.items.filter((c) => fold(c.name).includes(fold(query))) }
  }

  /** Returns a page of a list of users that the server sorts by name. */
  async sortedUsers(path: string, query: T.RequestOptions['query']): Promise<T.Page<T.User>> {
    const page = await this.ws.api.get<{ users: WireUser[]; next?: string }>(path, query)
    return { items: this.ws.userCache.update(page.users), next: page.next }
  }

  async #membersAmong(channelId: string, ids: readonly string[]): Promise<Set<string>> {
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
      const members = await this.#membersAmong(channelId, batch)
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

  /** Converts #names to links, including those of public channels that the user has not joined. */
  async linkChannels(text: string): Promise<string> {
    const names = channelNames(text).slice(0, linkNamesMax)
    if (names.length === 0) return text
    const channels: T.ChannelInfo[] = [...this.ws.channels]
    const requests = names.map(async (query) => channels.push(...(await this.browse({ query })).items))
    await Promise.race([Promise.allSettled(requests), sleep(linkTimeoutMs)])
    return linkChannels(text, { channels })
  }
}
