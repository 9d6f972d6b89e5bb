import { toApiError } from '../model/problem'
import type { App, Thread, Timeline } from '../model/types'
import { s } from './strings'

/** Reacts to the latest message with an emoji's name or character. Returns an error message, or '' if it succeeded. */
export async function reactToLatest(app: App, timeline: Timeline & Partial<Thread>, emoji: string): Promise<string> {
  const bare = (symbol: string) => symbol.replaceAll('\ufe0f', '')
  // The server accepts a character too, but the reaction can be shown before its response only with a name.
  const name = app.emoji.groups.flatMap((g) => g.emoji).find((e) => bare(e.symbol) === bare(emoji))?.name ?? emoji
  try {
    if (!timeline.atEnd) await timeline.toEnd()
    const latest = timeline.items.findLast((m) => !m.deleted && m.state !== 'failed') ?? timeline.root
    if (latest?.state !== 'sent') return s.nothingToReactTo
    await latest.react(name, true)
    return ''
  } catch (err) {
    const { kind, message } = toApiError(err)
    return kind === 'invalid' ? s.unknownEmoji(name) : message
  }
}
