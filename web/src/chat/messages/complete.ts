import type { App, Workspace } from '../model/types'

/** The word before the caret that triggers autocomplete, such as `@an`, `#dep` or `:ta`. */
export interface Asked {
  readonly kind: '@' | '#' | ':'
  readonly word: string
  readonly start: number
  readonly end: number
}

export interface Choice {
  readonly id: string
  /** The text that replaces the typed word. */
  readonly insert: string
  readonly label: string
  readonly about?: string
  readonly symbol?: string
  readonly personId?: string
}

export function asked(text: string, caret: number): Asked | undefined {
  const line = text.slice(text.lastIndexOf('\n', caret - 1) + 1, caret)
  const found = /(?:^|[\s(["'*_~>])([@#:])([\p{L}\p{N}._+-]*)$/u.exec(line)
  if (!found || (text.slice(0, caret).split('```').length + 1) % 2) return undefined
  const [, kind, word = ''] = found
  if (kind === ':' && word.length < 2) return undefined
  return { kind: kind as Asked['kind'], word, start: caret - word.length - 1, end: caret }
}

const most = 8

/** Returns autocomplete suggestions. With `cachedOnly`, it does not wait for the server. */
export async function choices(
  { kind, word }: Asked,
  app: App,
  ws: Workspace,
  channelId: string,
  known = false,
): Promise<Choice[]> {
  if (kind === ':') {
    return app.emoji
      .find(word, most)
      .map(({ name, symbol }) => ({ id: name, insert: `${symbol} `, label: `:${name}:`, symbol }))
  }
  if (kind === '#') {
    const { channels } = await ws.find(word, { kinds: ['channel'], limit: most, known })
    return channels.map(({ id, name, topic }) => ({ id, insert: `#${name} `, label: `#${name}`, about: topic }))
  }
  const { people } = await ws.find(word, { kinds: ['person'], limit: most, channelId, known })
  const found = people.map(({ id, name, label }): Choice => ({
    id,
    insert: `@${name} `,
    label,
    about: `@${name}`,
    personId: id,
  }))
  const all = ['channel', 'here'].filter((name) => word && name.startsWith(word.toLowerCase()))
  return [...found, ...all.map((name) => ({ id: name, insert: `@${name} `, label: `@${name}` }))].slice(0, most)
}

/** Converts #channel names outside code to links. Links to private channels omit the name so that it does not leak. */
export function linked(text: string, ws: Pick<Workspace, 'channels'>): string {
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
