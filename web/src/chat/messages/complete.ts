import type { App, Workspace } from '../model/types'

/** The word before the caret that triggers autocomplete, such as `@an`, `#dep` or `:ta`. */
export interface Trigger {
  readonly kind: '@' | '#' | ':'
  readonly word: string
  readonly start: number
  readonly end: number
}

export interface Suggestion {
  readonly id: string
  /** The text that replaces the typed word. */
  readonly insert: string
  readonly label: string
  readonly about?: string
  readonly symbol?: string
  readonly userId?: string
}

export function findTrigger(text: string, caret: number): Trigger | undefined {
  const line = text.slice(text.lastIndexOf('\n', caret - 1) + 1, caret)
  const found = /(?:^|[\s(["'*_~>])([@#:])([\p{L}\p{N}._+-]*)$/u.exec(line)
  if (!found || (text.slice(0, caret).split('```').length + 1) % 2) return undefined
  const [, kind, word = ''] = found
  if (kind === ':' && word.length < 2) return undefined
  return { kind: kind as Trigger['kind'], word, start: caret - word.length - 1, end: caret }
}

const maxSuggestions = 8

/** Returns autocomplete suggestions. With `cachedOnly`, it does not wait for the server. */
export async function findSuggestions(
  { kind, word }: Trigger,
  app: App,
  ws: Workspace,
  channelId: string,
  cachedOnly = false,
): Promise<Suggestion[]> {
  if (kind === ':') {
    return app.emoji
      .find(word, maxSuggestions)
      .map(({ name, symbol }) => ({ id: name, insert: `${symbol} `, label: `:${name}:`, symbol }))
  }
  if (kind === '#') {
    const { channels } = await ws.find(word, { kinds: ['channel'], limit: maxSuggestions, known: cachedOnly })
    return channels.map(({ id, name, topic }) => ({ id, insert: `#${name} `, label: `#${name}`, about: topic }))
  }
  const { users } = await ws.find(word, { kinds: ['person'], limit: maxSuggestions, channelId, known: cachedOnly })
  const found = users.map(({ id, name, label }): Suggestion => ({
    id,
    insert: `@${name} `,
    label,
    about: `@${name}`,
    userId: id,
  }))
  const all = ['channel', 'here'].filter((name) => word && name.startsWith(word.toLowerCase()))
  return [...found, ...all.map((name) => ({ id: name, insert: `@${name} `, label: `@${name}` }))].slice(
    0,
    maxSuggestions,
  )
}

/** Converts #channel names outside code to links. Links to private channels omit the name so that it does not leak. */
export function linkChannels(text: string, ws: Pick<Workspace, 'channels'>): string {
  return text
    .split(/(```[^]*?```|`[^`\n]+`)/)
    .map((part, i) =>
      i % 2
        ? part
        : part.replace(/(?<![\p{L}\p{N}_#/&<|-])#([\p{L}\p{N}][\p{L}\p{N}._-]*)/gu, (typed, name: string) => {
            const end = /[.-]+$/.exec(name)?.[0] ?? ''
            const bare = end ? name.slice(0, -end.length) : name
            const channel = ws.channels.find((c) => c.name === bare)
            if (!channel) return typed
            return `<#${channel.id}${channel.private ? '' : `|${channel.name}`}>${end}`
          }),
    )
    .join('')
}
