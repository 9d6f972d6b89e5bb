/** Replaces the range `from`..`to` of the input with `text`, then selects `start`..`end` of the result. */
export interface Replacement {
  readonly from: number
  readonly to: number
  readonly text: string
  readonly start: number
  readonly end: number
}

/** A character of a script that separates words with spaces. Markers have no effect inside such words. */
const wordCharacter = /[[\p{L}\p{N}]--[\p{scx=Han}\p{scx=Hira}\p{scx=Kana}\p{scx=Hang}\p{scx=Thai}]]/v

/** Adds or removes an inline marker such as `*`. Markers must touch the text and cannot span lines. */
export function toggleInline(value: string, from: number, to: number, marker: string): Replacement {
  while (from < to && /\s/.test(value.charAt(from))) from++
  while (from < to && /\s/.test(value.charAt(to - 1))) to--
  const splitsWord = (at: number) => wordCharacter.test(value.charAt(at - 1)) && wordCharacter.test(value.charAt(at))
  while (marker !== '`' && splitsWord(from)) from--
  while (marker !== '`' && splitsWord(to)) to++
  if (value[from - 1] === marker && value[to] === marker) [from, to] = [from - 1, to + 1]
  if (from === to) return { from, to, text: marker + marker, start: from + 1, end: from + 1 }

  const lines = value.slice(from, to).split('\n').map(splitLine)
  const marked = (text: string) => text.length > 1 && text.startsWith(marker) && text.endsWith(marker)
  const remove = lines.every(({ content }) => !content || marked(content))
  const toggle = (text: string) => (remove ? text.slice(1, -1) : !text || marked(text) ? text : marker + text + marker)
  const text = lines.map(({ prefix, content, suffix }) => prefix + toggle(content) + suffix).join('\n')
  const inset = !remove && marked(text) ? 1 : 0
  return { from, to, text, start: from + inset, end: from + text.length - inset }
}

/** Separates a line's content from its quote or list prefix and the surrounding white space. */
function splitLine(line: string) {
  const prefix = /^\s*(?:(?:[>•*-]|\d+[.)]) +)*/.exec(line)?.[0] ?? ''
  const content = line.slice(prefix.length).trimEnd()
  return { prefix, content, suffix: line.slice(prefix.length + content.length) }
}

/** Adds or removes a code fence around the selection. */
export function toggleFence(value: string, from: number, to: number): Replacement {
  const [open, close] = ['```\n', '\n```']
  const text = value.slice(from, to)
  if (value.endsWith(open, from) && value.startsWith(close, to)) {
    const start = from - open.length
    return { from: start, to: to + close.length, text, start, end: start + text.length }
  }
  return { from, to, text: open + text + close, start: from + open.length, end: to + open.length }
}

/** Returns the text that starts a mention after `before`. An `@` attached to a word is not a mention. */
export function startMention(before: string): string {
  return /[^\s([]$/.test(before) ? ' @' : '@'
}
