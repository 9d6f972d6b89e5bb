import { findEmoji } from '../emoji/lookup'
import { fold, isEveryone, spans } from '../model/spans'
import type { App, Channel, User, Workspace } from '../model/types'

/** The text before the caret that triggers autocomplete, such as `@Ann L`, `#dep` or `:ta`. */
export interface Trigger {
  readonly kind: '@' | '#' | ':' | '/'
  readonly word: string
  readonly start: number
  readonly end: number
}

export interface Suggestion {
  readonly id: string
  /** The text that replaces the typed word. */
  readonly insert: string
  /** For a user, what the draft has in place of the inserted display name. */
  readonly mention?: string
  readonly label: string
  readonly about?: string
  readonly emoji?: string
  readonly userId?: string
  readonly nonMember?: boolean
}

/** Text without spaces, such as Japanese, can have a mention after any letter or punctuation. */
const unspacedText = String.raw`[\p{sc=Han}\p{sc=Hiragana}\p{sc=Katakana}\p{sc=Thai}ー、。，！？「（](?=[@＠#＃])`
const triggerStart = String.raw`(?:^|^\+(?=:)|[\s(["'*_~>]|${unspacedText})`
const wordTrigger = new RegExp(String.raw`${triggerStart}([@＠#＃:])([\p{L}\p{M}\p{N}._+-]*)$`, 'u')
const nameTrigger = new RegExp(
  String.raw`${triggerStart}([@＠])((?:[\p{L}\p{N}][\p{L}\p{M}\p{N}.'’_-]* ){1,3}[\p{L}\p{M}\p{N}.'’_-]*)$`,
  'u',
)

export function findTrigger(text: string, caret: number, commands = false): Trigger | undefined {
  const command = commands && /^[/／]([\p{L}\p{M}\p{N}_-]*)$/u.exec(text.slice(0, caret))
  if (command) return { kind: '/', word: command[1] ?? '', start: 0, end: caret }
  const line = text.slice(text.lastIndexOf('\n', caret - 1) + 1, caret)
  const found = wordTrigger.exec(line) ?? nameTrigger.exec(line)
  if (!found || (text.slice(0, caret).split('```').length + 1) % 2) return undefined
  const [, kind, word = ''] = found
  if (kind === ':' && !startsShortcode(word)) return undefined
  return { kind: kind?.normalize('NFKC') as Trigger['kind'], word, start: caret - word.length - 1, end: caret }
}

/** Excludes ports such as :80 and smileys such as :-P or :DD, which Enter must send as typed. */
function startsShortcode(word: string): boolean {
  return /^(\p{L}[\p{L}\p{N}_-]|\+1$)/u.test(word) && !/^(\p{L})\1+$/iu.test(word)
}

const maxSuggestions = 8

/** Returns autocomplete suggestions. With `cachedOnly`, it does not wait for the server. */
export async function findSuggestions(
  { kind, word }: Trigger,
  app: App,
  ws: Workspace,
  channelId: string,
  cachedOnly = false,
  participants: readonly string[] = [],
): Promise<Suggestion[]> {
  if (kind === '/') {
    const loaded = await import('../commands/describe').catch(() => undefined)
    return loaded?.suggestCommands(ws, word, cachedOnly) ?? []
  }
  if (kind === ':') {
    if (!cachedOnly) await Promise.allSettled([app.emoji.load(), ws.emoji?.load()])
    return findEmoji(app, ws, word, maxSuggestions).map(({ name, symbol }) => ({
      id: name,
      insert: `${symbol} `,
      label: `:${name}:`,
      emoji: name,
    }))
  }
  if (kind === '#') {
    const { channels } = await ws.find(word, {
      kinds: ['channel'],
      limit: maxSuggestions,
      known: cachedOnly,
      patient: true,
    })
    return channels.map(({ id, name, topic }) => ({ id, insert: `#${name} `, label: `#${name}`, about: topic }))
  }
  return findMentions(word, ws, channelId, cachedOnly, participants)
}

const groupsMaxAgeMs = 10_000

async function findMentions(
  word: string,
  ws: Workspace,
  channelId: string,
  cachedOnly: boolean,
  preferred: readonly string[],
): Promise<Suggestion[]> {
  const find = (text: string, known: boolean) =>
    ws.find(text, { kinds: ['person'], limit: maxSuggestions, channelId, known, preferred, patient: true })
  const want = fold(word)
  const [first = '', second] = want.split(' ')
  // The words after a complete username are normally the message, and not worth a request each.
  const known = cachedOnly || (second !== undefined && fold((await find(first, true)).users[0]?.name ?? '') === first)
  if (!known) void ws.groups?.load(groupsMaxAgeMs)
  const found = await find(word, known)
  const users = found.users.map((user) => ({ ...suggestUser(user), nonMember: found.nonMembers?.includes(user.id) }))
  const other = (id: string, name: string, about?: string) => ({ id, insert: `@${name} `, label: `@${name}`, about })
  const groups = (ws.groups?.all ?? [])
    .filter((g) => word && (g.handle.startsWith(want) || ` ${fold(g.name)}`.includes(` ${want}`)))
    .map((g) => other(g.id, g.handle, g.name))
  const all = ['channel', 'here'].filter((name) => word && name.startsWith(want)).map((name) => other(name, name))
  // An exact name stays first, so that Enter does not replace it with a longer one.
  const exact = (s: Suggestion) => Number(fold(s.mention ?? s.insert.trim()) === `@${want}`)
  const room = maxSuggestions - Math.min(groups.length, 3)
  return [...users.slice(0, room), ...groups, ...all].sort((a, b) => exact(b) - exact(a)).slice(0, maxSuggestions)
}

/** Suggests a user by display name, unless that could be read as something else. */
function suggestUser({ id, name, label }: User): Suggestion {
  const shown = /^[\p{L}\p{N}][^@<>`]*$/u.test(label) && !isEveryone(label) ? label : name
  const mention = /^[\p{L}\p{M}\p{N}._-]+$/u.test(name) ? `@${name}` : `<@${id}>`
  return { id, insert: `@${shown} `, mention, label, about: `@${name}`, userId: id }
}

export const typedChannel = /(?:(?<![\p{L}\p{N}#/&<|-]|[\p{L}\p{N}]_)#|＃)([\p{L}\p{M}\p{N}\p{So}._+#-]{1,80})/gu

/** Returns the names that a typed word may stand for: all of it, or the part before trailing punctuation. */
function candidates(word: string): string[] {
  return [...new Set([word, word.replace(/[.-]+$/, ''), word.replace(/[._-]+$/, '')])].filter(Boolean)
}

/** Returns the names that linkChannels will look for in the text. */
export function channelNames(text: string): string[] {
  const typed = spans(text).flatMap((s) => (s.kind === 'plain' ? [...s.raw.matchAll(typedChannel)] : []))
  return [...new Set(typed.flatMap((match) => candidates(match[1] ?? '')).map(fold))]
}

/** Converts #channel names outside code to links. Links to private channels omit the name so that it does not leak. */
export function linkChannels(
  text: string,
  ws: { channels: readonly Pick<Channel, 'id' | 'name' | 'private'>[] },
): string {
  if (!/[#＃]/.test(text)) return text
  const byName = new Map(ws.channels.map((c) => [fold(c.name), c]))
  const link = (typed: string, word: string) => {
    for (const name of candidates(word)) {
      const channel = byName.get(fold(name))
      if (channel) return `<#${channel.id}${channel.private ? '' : `|${channel.name}`}>${word.slice(name.length)}`
    }
    return typed
  }
  return spans(text)
    .map((s) => (s.kind === 'plain' ? s.raw.replace(typedChannel, link) : s.raw))
    .join('')
}
