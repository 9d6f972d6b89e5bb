import { isEveryone, spans } from '../model/spans'

/** Maps each `@name` in the editor to the markup that it stands for, such as `<@U1>`. */
export type Mentions = ReadonlyMap<string, string>

/** Replaces mention markup with `@name`, except where the adjacent text would keep restoreMentions from finding it. */
export function showMentions(text: string, nameOf: (userId: string) => string): { text: string; mentions: Mentions } {
  const mentions = new Map<string, string>()
  let before = ''
  const parts = spans(text).map((span, i, all) => {
    let shown = span.raw
    if (span.kind === 'everyone' || (span.kind === 'person' && !isEveryone(nameOf(span.id)))) {
      const typed = `@${span.kind === 'person' ? nameOf(span.id) : span.id}`
      mentions.set(typed, span.raw)
      const saved = (mention: string) => restoreMentions(before + mention + (all[i + 1]?.raw ?? ''), mentions)
      if (saved(typed) === saved(span.raw)) shown = typed
    }
    before = shown
    return shown
  })
  return { text: parts.join(''), mentions }
}

/** Reverses showMentions. The server resolves any other `@name`. */
export function restoreMentions(text: string, mentions: Mentions): string {
  return spans(text)
    .map(({ kind, raw }) => {
      const typed = kind === 'name' && [raw, raw.replace(/\.+$/, '')].find((name) => mentions.has(name))
      return typed ? mentions.get(typed) + raw.slice(typed.length) : raw
    })
    .join('')
}

/** Returns the text's widest mention of a whole channel, such as `@channel`, or ''. Mentions in code do not count. */
export function everyoneMention(text: string): string {
  const words = spans(text).flatMap((span) => {
    if (span.kind === 'everyone') return span.id.toLowerCase()
    return (span.kind === 'name' && span.names.find(isEveryone)?.toLowerCase()) || []
  })
  const word = words.find((w) => w !== 'here') ?? words[0]
  return word ? `@${word}` : ''
}
