import type { Api } from './api'
import { channelPath, messagePath } from './paths'
import type { MessageRange, Position } from './timeline.svelte'
import type { WireMessage, WirePage } from './wire'

/** The page size and page limit for threads, which the API only paginates forward. */
const repliesPage = 200
const repliesPagesMax = 50

/**
 * Loads `limit` messages, or as many as there are. The server ends a page early if its messages are large, so this
 * continues until the page is full.
 */
async function fullPage(api: Api, path: string, from: Position, limit: number, forward = !!from.after) {
  const messages: WireMessage[] = []
  for (let { before, after } = from; ;) {
    const page = await api.get<WirePage>(path, { before, after, limit: limit - messages.length })
    messages.push(...page.messages)
    const last = page.messages.at(-1)?.message_id
    if (!page.has_more || !last || messages.length >= limit) return { messages, has_more: page.has_more }
    if (forward) after = last
    else before = last
  }
}

/** Loads a range of top-level messages. */
export async function loadHistory(
  api: Api,
  channelId: string,
  p: Position,
  limit: number,
): Promise<MessageRange<WireMessage>> {
  const path = `${channelPath(channelId)}/messages`
  if (p.around) {
    const [older, own, newer] = await Promise.all([
      fullPage(api, path, { before: p.around }, limit / 2),
      api.get<WireMessage>(messagePath(channelId, p.around)),
      fullPage(api, path, { after: p.around }, limit),
    ])
    return {
      messages: [...older.messages.reverse(), own, ...newer.messages],
      before: older.has_more,
      after: newer.has_more,
    }
  }
  const page = await fullPage(api, path, p, limit)
  if (p.after) return { messages: page.messages, before: true, after: page.has_more }
  return { messages: page.messages.reverse(), before: page.has_more, after: p.before !== undefined }
}

/** Loads a range of replies. The API only paginates forward, so this scans the thread and discards earlier pages. */
export async function loadReplies(
  api: Api,
  channelId: string,
  rootId: string,
  p: Position,
  limit: number,
): Promise<MessageRange<WireMessage>> {
  const path = `${messagePath(channelId, rootId)}/replies`
  let run: WireMessage[] = []
  let before = p.after !== undefined
  let after: string | undefined = p.after
  let behind = 0
  for (let n = 0; n < repliesPagesMax; n++) {
    const page = await fullPage(api, path, { after }, p.after ? limit : repliesPage, true)
    run.push(...page.messages)
    after = run.at(-1)?.message_id
    const goal = p.before ?? p.around
    const at = run.findIndex((m) => (goal ? m.message_id >= goal : m.seq >= (p.aroundSeq ?? Infinity)))
    if (p.before && at >= 0) {
      return { messages: run.slice(Math.max(0, at - limit), at), before: before || at > limit, after: true }
    }
    if (at >= 0) behind = run.length - at
    if (!page.has_more || p.after || (at >= 0 && behind >= limit / 2)) {
      return { messages: run, before, after: page.has_more }
    }
    if (run.length > repliesPage) {
      run = run.slice(-repliesPage)
      before = true
    }
  }
  return { messages: run, before, after: true }
}
