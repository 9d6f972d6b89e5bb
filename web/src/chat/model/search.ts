import { language } from '../../ui/language.svelte'
import { parseBody } from './body'
import type { Channels } from './channels.svelte'
import type { Messages } from './messages'
import { toApiError } from './problem'
import { browserTimeZone } from './time-zone.svelte'
import type { SearchOptions, SearchPage, Workspace } from './types'
import type { UserCache } from './users.svelte'
import type { WireSearch } from './wire'

interface Deps extends Pick<Workspace, 'api' | 'me'> {
  readonly channelList: Pick<Channels, 'attach'>
  readonly messages: Pick<Messages, 'load'>
  readonly userCache: Pick<UserCache, 'resolveOrLoad'>
}

/** Searches messages. The results follow later edits and deletions. */
export async function search(ws: Deps, q: string, options: SearchOptions): Promise<SearchPage> {
  const lang = language.current
  const query = { q, cursor: options.cursor, sort: options.sort, channel_id: options.channelId, limit: 20, lang }
  const request = () =>
    ws.api.get<WireSearch>('/api/v1/search', { ...query, tz: ws.me.timeZone || browserTimeZone() }).catch((err) => {
      // Fall back to UTC if the server does not know the browser's time zone.
      if (toApiError(err).field !== 'tz') throw err
      return ws.api.get<WireSearch>('/api/v1/search', query)
    })
  const { page, found } = await ws.messages.load(undefined, request, (page, model) => ({
    page,
    found: page.messages.map(({ highlights, ...m }) => ({ message: model(m), text: m.text, highlights })),
  }))
  return {
    items: (await ws.channelList.attach(found)).map(({ message, channel, text, highlights }) => ({
      message,
      channel,
      get body() {
        return parseBody(message.text, ws.userCache.resolveOrLoad, message.text === text ? highlights : [])
      },
    })),
    next: page.has_more ? page.next_cursor : undefined,
    degraded: page.degraded ?? false,
    coveredFrom: page.covered_from ? Date.parse(page.covered_from) : undefined,
  }
}
