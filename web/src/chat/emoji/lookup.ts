import type { App, Emoji, Workspace } from '../model/types'

/** Returns the character of a standard emoji or the image of a custom one. It has neither if the name is unknown. */
export function resolveEmoji(app: App, ws: Workspace | undefined, name: string): { symbol?: string; fileId?: string } {
  const symbol = app.emoji.symbol(name)
  // Until the standard emoji have loaded, every name looks like a custom one.
  if (symbol || !name || app.emoji.groups.length === 0) return { symbol }
  const custom = ws?.emoji?.get(name)
  return { symbol: app.emoji.symbol(custom?.alias_for ?? ''), fileId: custom?.file_id }
}

export function isEmoji(app: App, ws: Workspace | undefined, name: string): boolean {
  const { symbol, fileId } = resolveEmoji(app, ws, name)
  return !!(symbol || fileId)
}

/** Returns a custom emoji as the picker offers it. It is written as its shortcode. */
export const asChoice = ({ name }: { name: string }): Emoji => ({ name, symbol: `:${name}:`, custom: true })

/** Returns matching standard and custom emoji, best first. Each kind gets half of the limit if it needs that. */
export function findEmoji(app: App, ws: Workspace | undefined, query: string, limit: number): Emoji[] {
  const want = query.replaceAll(':', '').trim().toLowerCase()
  const all = ws?.emoji?.all ?? []
  // The list is sorted, so an exact match is the first one with the prefix.
  const custom = [
    ...all.filter((e) => e.name.startsWith(want)).slice(0, limit),
    ...all.filter((e) => e.name.indexOf(want) > 0).slice(0, limit),
  ].map(asChoice)
  const standard = app.emoji.find(query, Math.max(limit / 2, limit - custom.length))
  return custom.toSpliced(custom[0]?.name === want ? 1 : 0, 0, ...standard).slice(0, limit)
}

/** Returns the text that inserts an emoji after `before`. A shortcode must not touch a word. */
export function emojiText({ symbol, custom }: Emoji, before: string): string {
  return custom ? `${/\S$/.test(before) ? ' ' : ''}${symbol} ` : symbol
}
