import { toApiError } from './problem'
import type { HttpClient } from './types'
import type { WireMessage } from './wire'

/** A link to a channel or a message in Slack. */
export interface SlackLink {
  readonly channel: string
  /** The message's time in the API's format. Undefined for a link to the channel. */
  readonly ts?: string
}

/** A message in the workspace. `id` is empty for the channel itself, and `threadRoot` outside a thread. */
export interface ImportedTarget {
  readonly channelId: string
  readonly id: string
  readonly threadRoot: string
}

const archive = /^https:\/\/(?:[\w-]+\.)+slack\.com\/archives\/([CGD][A-Z\d]+)(?:\/p(\d{10})(\d{6}))?\/?(?:[?#]|$)/

export function parseSlackLink(href: string): SlackLink | undefined {
  const [, channel, seconds, micros] = archive.exec(href) ?? []
  if (!channel) return undefined
  return { channel, ts: seconds && new Date(Number(seconds) * 1000).toISOString().replace('.000', `.${micros}`) }
}

/** Returns what an import made of the link's target, or undefined if the user can see no such thing. */
export async function findImported(api: HttpClient, { channel, ts }: SlackLink): Promise<ImportedTarget | undefined> {
  const found = await api.get<{ channels: Record<string, string[]> }>('/api/v1/slack_ids', { ids: channel })
  for (const channelId of found.channels[channel] ?? []) {
    if (!ts) return { channelId, id: '', threadRoot: '' }
    try {
      const message = await api.get<WireMessage>(`/api/v1/channels/${channelId}/messages/${ts}`)
      return { channelId, id: message.message_id, threadRoot: message.thread_root ?? '' }
    } catch (err) {
      if (toApiError(err).kind !== 'not_found') throw err
    }
  }
  return undefined
}
