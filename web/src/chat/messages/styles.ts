import { styles, tokensOf, type Token } from '../model/body'
import { fold, isEveryone, spans } from '../model/spans'
import { typedChannel } from './complete'

/** A range of a draft, with the classes that show how it will look. */
export interface Styled {
  readonly from: number
  readonly to: number
  readonly style: string
}

/** Longer drafts are shown as plain text, because every keystroke parses the whole draft. */
const lengthMax = 10_000

export interface Known {
  /** Returns the length of the name that a user has picked at an index, or 0. */
  picked(index: number): number
  user(name: string): boolean
  channel(name: string): boolean
}

/** Returns the formatted ranges of a draft. They can overlap. */
export function findStyles(text: string, known: Known): Styled[] {
  return text.length > lengthMax ? [] : [...formatting(text), ...references(text, known)]
}

/** Parses the text as a message. What the message does not show is a marker. */
function formatting(text: string): Styled[] {
  const out: Styled[] = []
  let at = 0
  const skipTo = (to: number) => text.slice(at, to).trim() && out.push({ from: at, to, style: 'marker' })
  const add = (token: Token, outer: Token = token) => {
    if (token.marker) return
    if (token.label) return token.label.forEach((part) => add(part, token))
    const inset = token.node.type === 'code' ? 1 : 0
    const [from, to] = [token.from + inset, token.to - inset]
    const names = styles.filter((_, bit) => ((token.style | outer.style) >> bit) & 1)
    const style = [...(outer.quoted ? ['quote'] : []), ...names, ...(inset && token !== outer ? ['code'] : [])].join(
      ' ',
    )
    skipTo(from)
    at = to
    if (style) out.push({ from, to, style })
  }
  for (const token of tokensOf(text)) add(token)
  skipTo(text.length)
  return out
}

function references(text: string, known: Known): Styled[] {
  const out: Styled[] = []
  let from = 0
  const add = (length: number, style: string, start = from) =>
    length > 0 && out.push({ from: start, to: start + length, style })
  for (const s of spans(text)) {
    if (s.kind === 'name') {
      const name = s.names.find((n) => isEveryone(n) || known.user(n))
      add(known.picked(from) || (name ? name.length + 1 : 0), 'mention')
    } else if (s.kind === 'plain') {
      for (const match of s.raw.matchAll(typedChannel)) {
        const name = (match[1] ?? '').replace(/[.-]+$/, '')
        if (known.channel(fold(name))) add(name.length + 1, 'mention', from + match.index)
      }
    } else add(s.raw.length, s.kind === 'code' || s.kind === 'link' ? s.kind : 'mention')
    from += s.raw.length
  }
  return out
}
