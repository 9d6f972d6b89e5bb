import { parseBody } from '../model/body'
import { fold, isEveryone, spans } from '../model/spans'
import type { Block, Inline } from '../model/types'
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

/** Parses the text as a message, and looks for each part of the result in it. The rest are the markers. */
function formatting(text: string): Styled[] {
  const out: Styled[] = []
  let at = 0
  const take = (part: string, style: string) => {
    const from = part ? text.indexOf(part, at) : -1
    if (from < 0) return
    if (text.slice(at, from).trim()) out.push({ from: at, to: from, style: 'marker' })
    at = from + part.length
    if (style) out.push({ from, to: at, style })
  }
  const inline = (part: Inline, style: string): void => {
    if (part.type === 'link') part.content.forEach((p) => inline(p, style))
    else if ('content' in part) part.content.forEach((p) => inline(p, `${style} ${part.type}`))
    else if (part.type === 'emoji') take(`:${part.name}:`, style)
    else if (part.type === 'text' || part.type === 'code') for (const line of part.text.split('\n')) take(line, style)
    else take(/<[@#!][^>]*>|@(channel|here|everyone)/i.exec(text.slice(at))?.[0] ?? '', style)
  }
  const block = (b: Block, style: string): void => {
    if (b.type === 'code') take(b.text, style)
    else if (b.type === 'quote') b.content.forEach((inner) => block(inner, `${style} quote`))
    else if (b.type === 'paragraph') b.content.forEach((part) => inline(part, style))
    else
      for (const item of b.items) {
        item.content.forEach((part) => inline(part, style))
        item.lists.forEach((list) => block(list, style))
      }
  }
  parseBody(text).forEach((b) => block(b, ''))
  return text.slice(at).trim() ? [...out, { from: at, to: text.length, style: 'marker' }] : out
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
