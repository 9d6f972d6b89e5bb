import { channelPath } from '../model/paths'
import type { Channel, Workspace } from '../model/types'

export interface Bookmark {
  readonly id: string
  readonly title: string
  readonly url: string
}

const titleMax = 100
const cache = new WeakMap<Channel, { version: number; bookmarks: readonly Bookmark[] }>()

const pathOf = (channel: Channel, id = '') =>
  `${channelPath(channel.id)}/bookmarks${id && `/${encodeURIComponent(id)}`}`

/** Returns the bookmarks that were last loaded for a channel. */
export function cachedBookmarks(channel: Channel): readonly Bookmark[] {
  return cache.get(channel)?.bookmarks ?? []
}

/** Returns a channel's bookmarks, from the server if their version has changed. */
export async function loadBookmarks({ api }: Workspace, channel: Channel): Promise<readonly Bookmark[]> {
  const version = channel.bookmarksVersion ?? 0
  if (cache.get(channel)?.version !== version) {
    const { bookmarks } = await api.get<{ bookmarks: Bookmark[] }>(pathOf(channel))
    if (version === channel.bookmarksVersion) cache.set(channel, { version, bookmarks })
  }
  return cachedBookmarks(channel)
}

/** Adds a bookmark, or changes the one with the given ID. A link without a scheme gets `https://`. */
export function saveBookmark({ api }: Workspace, channel: Channel, { id, title, url }: Bookmark): Promise<unknown> {
  url = url.trim()
  const body = {
    title: title.trim() || [...url.replace(/^(https?:\/\/|mailto:)/i, '')].slice(0, titleMax).join(''),
    url: /^[a-z][a-z\d+.-]*:(?!\d+(\/|$))/i.test(url) ? url : `https://${url}`,
  }
  return api.call(id ? 'PUT' : 'POST', pathOf(channel, id), { body })
}

export function removeBookmark({ api }: Workspace, channel: Channel, id: string): Promise<unknown> {
  return api.call('DELETE', pathOf(channel, id))
}
