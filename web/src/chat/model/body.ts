import { ListBuilder, listMarker } from './lists'
import { fold, isEveryone, spans, unspaced, type Span } from './spans'
import type { Block, Inline, Mark } from './types'
import type { Highlight } from './wire'

/** Resolves a username to a user ID, if that user is cached. */
export type ResolveUser = (name: string) => string | undefined

/** Parses message text into blocks and highlights the given search matches. */
export function parseBody(
  text: string,
  resolveUser: ResolveUser = () => undefined,
  found: readonly Highlight[] = [],
): Block[] {
  return parse(text, resolveUser, found).blocks
}

/** Returns the visible parts and the emphasis markers of a text, in order. The rest is prefixes and fences. */
export function tokensOf(text: string): readonly Token[] {
  return parse(text, () => undefined, []).tokens
}

function parse(text: string, resolveUser: ResolveUser, found: readonly Highlight[]): BlockBuilder {
  const hits = new Hits(text, found)
  const builder = new BlockBuilder()
  let at = 0
  for (const s of spans(text)) {
    if (s.kind === 'code' && s.raw.startsWith('```')) {
      builder.block(s.raw, at, hits.within(at, at + s.raw.length))
    } else if (s.kind === 'plain') {
      builder.plain(s.raw, at, hits.within(at, at + s.raw.length))
    } else {
      for (const p of tokenize(s, at, hits, resolveUser)) builder.add(p)
    }
    at += s.raw.length
  }
  builder.end()
  return builder
}

/** Reports whether the text mentions a user. It follows the server's rules but resolves only cached usernames. */
export function mentionsUser(text: string, userId: string, resolveUser: ResolveUser, groupIds: string[] = []): boolean {
  if (!/[@!]/.test(text)) return false
  const isUser = (id = '') => id === userId || groupIds.includes(id)
  return spans(text).some((s) => {
    if (s.kind === 'everyone') return true
    if (s.kind === 'person') return isUser(s.id)
    const name = s.kind === 'name' && s.names.find((n) => isEveryone(n) || resolveUser(n))
    return !!name && (isEveryone(name) || isUser(resolveUser(name)))
  })
}

/** Functions that return the name of a channel and the symbol of an emoji, or '' if it is unknown. */
export interface Names {
  channel?(id: string): string
  emoji?(name: string): string
}

/** Renders inline content as plain text. `user` returns the name of a user, or '' if it is unknown. */
export function lineText(
  content: readonly Inline[],
  user: (id: string) => string = () => '',
  names: Names = {},
): string {
  const text = (i: Inline): string => {
    if ('content' in i) return lineText(i.content, user, names)
    if (i.type === 'person') return `@${user(i.id) || i.label || i.id}`
    if (i.type === 'channel') return `#${names.channel?.(i.id) || i.label}`
    return i.type === 'emoji' ? names.emoji?.(i.name) || `:${i.name}:` : i.text
  }
  return content.map(text).join('')
}

/** Reports whether an ID has the form of Parley's own. A mention with another ID, such as Slack's, shows that ID. */
export const isOwnId = (id: string) => /^[A-Z][0-9A-Z]{26}$/.test(id)

/** Renders blocks as one line of plain text, for example for a notification. */
export function toPlainText(blocks: readonly Block[], user: (id: string) => string, names?: Names): string {
  const of = (b: Block): string => {
    if (b.type === 'code') return b.text
    if (b.type === 'list')
      return b.items
        .flatMap((i) => [
          i.number === undefined ? '•' : `${i.number}.`,
          lineText(i.content, user, names),
          ...i.lists.map(of),
        ])
        .join(' ')
    return b.type === 'quote' ? b.content.map(of).join(' ') : lineText(b.content, user, names)
  }
  return blocks.map(of).join(' ').replace(/\s+/g, ' ').trim()
}

/** Search match ranges, converted from the server's code point offsets to UTF-16 offsets. */
class Hits {
  #marks: Mark[] = []
  constructor(text: string, found: readonly Highlight[]) {
    if (found.length === 0) return
    const at: number[] = []
    let unit = 0
    for (const c of text) {
      at.push(unit)
      unit += c.length
    }
    this.#marks = found.map((f) => ({ start: at[f.start] ?? unit, end: at[f.end] ?? unit }))
  }

  within(from: number, to: number): Mark[] {
    return this.#marks
      .filter((m) => m.start < to && m.end > from)
      .map((m) => ({ start: Math.max(m.start, from) - from, end: Math.min(m.end, to) - from }))
  }

  any(from: number, to: number): true | undefined {
    return this.#marks.some((m) => m.start < to && m.end > from) || undefined
  }
}

/** A token in a line. A `fixed` token is literal: its characters are never treated as formatting markers. */
export interface Token {
  text: string
  node: Inline
  fixed: boolean
  style: number
  /** The token's range in the text. */
  from: number
  to: number
  /** True for a marker that has an effect, and is therefore not shown. */
  marker?: boolean
  quoted?: boolean
  /** The tokens of a link's label. */
  label?: Token[]
}

function fixed(node: Inline, text: string, from: number, to: number): Token {
  return { text: text || ' ', node, fixed: true, style: 0, from, to }
}

/** Returns a plain token with only the end of its text. */
function shortened(p: Token, text: string): Token {
  return { ...p, text, node: { ...p.node, text } as Inline, from: p.to - text.length }
}

function tokenize(s: Exclude<Span, { kind: 'plain' }>, at: number, hits: Hits, resolveUser: ResolveUser): Token[] {
  const end = at + s.raw.length
  const hit = hits.any(at, end)
  switch (s.kind) {
    case 'code': {
      const text = s.raw.slice(1, -1)
      return [fixed({ type: 'code', text, hit }, text, at, end)]
    }
    case 'everyone':
      return [everyone(s.id, hit, at, end)]
    case 'person': {
      const label = s.label.replace(/^@/, '')
      return [fixed({ type: 'person', id: s.id, label, hit }, `@${label || s.id}`, at, end)]
    }
    case 'channel': {
      const label = s.label || (isOwnId(s.id) ? 'private-channel' : s.id)
      return [fixed({ type: 'channel', id: s.id, label, hit }, `#${s.label}`, at, end)]
    }
    case 'link':
      return [link(s, at, hits)]
    case 'name': {
      const name = s.names.find((n) => isEveryone(n) || resolveUser(n))
      if (!name) return plainTokens(s.raw, at, hits.within(at, end))
      const to = at + 1 + name.length
      const id = resolveUser(name) ?? ''
      const mention = isEveryone(name)
        ? everyone(name, hits.any(at, to), at, to)
        : fixed({ type: 'person', id, label: name, typed: name, hit: hits.any(at, to) }, `@${name}`, at, to)
      return [mention, ...plainTokens(s.raw.slice(1 + name.length), to, hits.within(to, end))]
    }
  }
}

function everyone(word: string, hit: true | undefined, from: number, to: number): Token {
  const text = `@${fold(word)}` as '@channel' | '@here' | '@everyone'
  return fixed({ type: 'everyone', text, hit }, text, from, to)
}

/** Builds a link. If the label looks like a different URL, the real target is shown too, to prevent spoofing. */
function link(s: { raw: string; id: string; label: string }, at: number, hits: Hits): Token {
  const words = s.label.trim() ? s.label : s.id
  const from = at + (s.raw[0] === '[' ? s.raw.indexOf(words, 1) : s.raw.lastIndexOf(words))
  const isAddress = bare(words) === bare(s.id)
  const label = isAddress ? undefined : labelTokens(words, from, hits)
  const content = label ? inlineOf(label) : marked(words, hits.within(from, from + words.length))
  const hidden = !isAddress && /\.|。[a-z]|:\/\//i.test(words.normalize('NFKC'))
  const node: Inline = { type: 'link', href: s.id, content, ...(hidden ? { address: s.id } : {}) }
  return { ...fixed(node, words, at, at + s.raw.length), label }
}

/** Parses the label of a link, in which emphasis, code and emoji have their usual meaning. */
function labelTokens(label: string, at: number, hits: Hits): Token[] {
  const tokens = spans(label).flatMap((s) => {
    const from = at
    at += s.raw.length
    const isCode = s.kind === 'code' && !s.raw.startsWith('```')
    return isCode ? tokenize(s, from, hits, () => undefined) : plainTokens(s.raw, from, hits.within(from, at))
  })
  return emphasized(tokens)
}

function bare(address: string): string {
  return address
    .trim()
    .toLowerCase()
    .replace(/^(https?:\/\/|mailto:)/, '')
    .replace(/\/$/, '')
}

/** Splits text at the boundaries of search matches. */
function marked(text: string, hits: readonly Mark[]): Inline[] {
  const out: Inline[] = []
  let at = 0
  const add = (to: number, hit: boolean) => {
    if (to > at)
      out.push(hit ? { type: 'text', text: text.slice(at, to), hit } : { type: 'text', text: text.slice(at, to) })
    at = Math.max(at, to)
  }
  for (const h of hits) {
    add(h.start, false)
    add(h.end, true)
  }
  add(text.length, false)
  return out
}

/** Tokenizes plain text. Each formatting marker and emoji becomes a separate token. */
function plainTokens(text: string, offset: number, hits: readonly Mark[]): Token[] {
  const out: Token[] = []
  for (const part of marked(text, hits)) {
    if (part.type !== 'text') continue
    const addText = (from: number, to?: number) => {
      for (const t of part.text.slice(from, to).split(/(\*+|~+|_)/))
        if (t)
          out.push({
            text: t,
            node: { ...part, text: t },
            fixed: false,
            style: 0,
            from: offset,
            to: (offset += t.length),
          })
    }
    let at = 0
    for (const { 0: run, index } of part.text.matchAll(shortcodes)) {
      if (continuesToken(part.text[index - 1]) || continuesToken(part.text[index + run.length])) continue
      addText(at, index)
      for (const name of run.slice(1, -1).split('::')) {
        const node: Inline = { type: 'emoji', name, ...(part.hit ? { hit: true } : {}) }
        out.push(fixed(node, '\u{1f389}', offset, (offset += name.length + 2)))
      }
      at = index + run.length
    }
    addText(at)
  }
  return out
}

/** One or more adjacent emoji shortcodes. */
const shortcodes = /(?::[a-z0-9_+-]{1,80}:)+/g

/** Reports whether a character next to a shortcode makes it part of a longer token, such as a MAC address. */
function continuesToken(r = ''): boolean {
  return /[\p{L}\p{N}:/\\=]/u.test(r) && !unspaced(r)
}

/** Languages that may follow an opening fence. Any other word there is the first line of the code. */
const languages = String.raw`bash sh shell zsh fish console powershell ps1 bat c cpp c\+\+ cs csharp c# go golang rust rs zig
  java kotlin kt scala groovy swift objc dart js javascript jsx ts typescript tsx svelte vue py python rb ruby php perl lua r
  julia haskell elixir erlang clojure ocaml sql cql graphql promql html xml css scss json jsonc yaml yml toml ini csv hcl tf
  terraform proto protobuf dockerfile makefile cmake nginx nix diff patch md markdown mermaid latex tex http text txt plaintext log`
const fenceHeader = new RegExp(String.raw`^(?:\r?\n|(${languages.replace(/\s+/g, '|')}) *\r?\n(?=\s*\S))`, 'i')

/** Groups lines into blocks. */
class BlockBuilder {
  readonly blocks: Block[] = []
  readonly tokens: Token[] = []
  #line: Token[] = []
  /** True right after a code block. The block already ends the line, so leading spaces and one newline are skipped. */
  #afterCodeBlock = false
  /** Set while the previous line belongs to a list. */
  #lists: ListBuilder | undefined

  add(p: Token): void {
    if (this.#afterCodeBlock && this.#line.length === 0 && !p.fixed) {
      const text = p.text.replace(/^ +/, '')
      if (!text) return
      p = shortened(p, text)
    }
    this.#line.push(p)
  }

  plain(raw: string, offset: number, hits: readonly Mark[]): void {
    let at = 0
    for (const [n, text] of raw.split('\n').entries()) {
      if (n > 0) this.#close()
      const own = hits
        .filter((h) => h.start < at + text.length && h.end > at)
        .map((h) => ({ start: Math.max(0, h.start - at), end: Math.min(text.length, h.end - at) }))
      for (const p of plainTokens(text.replace(/\r$/, ''), offset + at, own)) this.add(p)
      at += text.length + 1
    }
  }

  block(raw: string, offset: number, hits: readonly Mark[]): void {
    if (this.#line.length > 0) this.#close()
    const inner = raw.slice(3, -3)
    const [{ length: lead } = '', language] = fenceHeader.exec(inner) ?? []
    const text = inner.slice(lead).replace(/\r?\n$/, '')
    const marks = hits
      .map((h) => ({ start: Math.max(0, h.start - 3 - lead), end: Math.min(text.length, h.end - 3 - lead) }))
      .filter((h) => h.start < h.end)
    this.blocks.push({ type: 'code', text, language: language?.toLowerCase(), ...(marks.length ? { marks } : {}) })
    this.tokens.push(fixed({ type: 'text', text }, text, offset + 3 + lead, offset + 3 + lead + text.length))
    this.#lists = undefined
    this.#afterCodeBlock = true
  }

  end(): void {
    if (this.#line.length > 0 || this.blocks.length === 0) this.#close()
  }

  #close(): void {
    const line = this.#line
    const skipped = line.length === 0 && this.#afterCodeBlock
    this.#line = []
    this.#afterCodeBlock = false
    if (skipped) return
    const source = line.map((p) => (p.fixed ? '\ufffc' : p.text)).join('')
    const quote = /^>(?: |$)/.exec(source)?.[0].length ?? 0
    const [into, prefix] = this.#place(quote ? this.#quote() : this.blocks, source.slice(quote))
    const tokens = emphasized(withoutPrefix(line, quote + prefix))
    for (const p of tokens) this.tokens.push(quote ? { ...p, quoted: true } : p)
    joined(inlineOf(tokens), into)
  }

  /** Returns the paragraph or list item of `blocks` that a line belongs to, and the length of its list prefix. */
  #place(blocks: Block[], source: string): [Inline[], number] {
    const lists = this.#lists?.blocks === blocks ? this.#lists : new ListBuilder(blocks)
    this.#lists = lists
    const marker = listMarker.exec(source)
    if (marker && marker[0] !== source) return [lists.add(marker), marker[0].length]
    const indent = source.search(/[^ \t]/)
    if (lists.last && indent > 0) return [joined([lineBreak], lists.last), indent]
    this.#lists = undefined
    const last = blocks.at(-1)
    if (last?.type === 'paragraph') return [joined([lineBreak], last.content as Inline[]), 0]
    const content: Inline[] = []
    blocks.push({ type: 'paragraph', content })
    return [content, 0]
  }

  #quote(): Block[] {
    const last = this.blocks.at(-1)
    if (last?.type === 'quote') return last.content as Block[]
    const content: Block[] = []
    this.blocks.push({ type: 'quote', content })
    return content
  }
}

const lineBreak: Inline = { type: 'text', text: '\n' }

/** Removes the first `length` characters of a line, which must be plain text. */
function withoutPrefix(line: readonly Token[], length: number): Token[] {
  return line.flatMap((p) => {
    if (length <= 0) return p
    const text = p.text.slice(length)
    length -= p.text.length
    return text ? shortened(p, text) : []
  })
}

/** Appends a line to `out`, and merges adjacent text nodes. */
function joined(line: readonly Inline[], out: Inline[] = []): Inline[] {
  for (const i of line) {
    const last = out.at(-1)
    if (last?.type === 'text' && i.type === 'text' && !!last.hit === !!i.hit)
      out[out.length - 1] = { ...last, text: last.text + i.text }
    else out.push(i)
  }
  return out
}

export const styles = ['bold', 'italic', 'struck'] as const
/** The styles of each marker, as a bit mask over `styles`. The repeated markers are Markdown's. */
const styleOf = new Map(Object.entries({ '*': 1, '**': 1, '***': 3, _: 2, '~': 4, '~~': 4 }))

function inlineOf(line: readonly Token[]): Inline[] {
  const visible = line.filter((p) => !p.marker)
  return nested(visible, 0)
}

/** Groups adjacent tokens of the same style into nested elements, outermost style first. */
function nested(line: readonly Token[], depth: number): Inline[] {
  const style = styles[depth]
  if (!style) return joined(line.map((p) => p.node))
  const out: Inline[] = []
  for (let i = 0; i < line.length;) {
    const has = (n: number) => ((line[n]?.style ?? 0) >> depth) & 1
    let end = i
    while (end < line.length && has(end) === has(i)) end++
    const content = nested(line.slice(i, end), depth + 1)
    if (has(i)) out.push({ type: style, content })
    else out.push(...content)
    i = end
  }
  return joined(out)
}

/**
 * Applies emphasis and flags its markers. Markers count only around words, so those inside a word, formula, path or
 * pattern remain literal.
 */
function emphasized(line: readonly Token[]): Token[] {
  const out = line.map((p) => ({ ...p }))
  const unmatched = new Set<string>()
  for (const [i, p] of out.entries()) {
    const style = styleOf.get(p.text) ?? 0
    if (p.fixed || !style || p.marker || unmatched.has(p.text) || p.style & style || !opens(out, i)) continue
    const end = closing(out, i)
    if (end < 0) {
      unmatched.add(p.text)
      continue
    }
    for (const q of out.slice(i + 1, end)) q.style |= style
    p.marker = (out[end] as Token).marker = true
  }
  return out
}

const isMark = (p: Token | undefined) => !!p && !p.fixed && styleOf.has(p.text)
const ends = /^[\p{Pe}\p{Pf}.,;:!?…。、，！？：]/u
const quotes = /^["'—–]/
const space = /\s/
const separatesWords = (r: string) => /[\s\p{So}\ufe0f]/u.test(r) || quotes.test(r)
const precedesWord = (r: string) => separatesWords(r) || /^[\p{Ps}\p{Pi}]/u.test(r)
const followsWord = (r: string) => separatesWords(r) || ends.test(r)

/** Report whether emphasis can start after a character, and whether it can end before one. */
export const opensAfter = (r: string) => precedesWord(r) || bordersUnspacedText(r, undefined)
export const closesBefore = (r: string) => followsWord(r) || bordersUnspacedText(r, undefined)

function closing(line: readonly Token[], i: number): number {
  let word = false
  for (let n = i + 1; n < line.length; n++) {
    const p = line[n]
    if (word && isMark(p) && p?.text === line[i]?.text && closes(line, n)) return n
    word ||= !!p && (p.fixed || /[\p{L}\p{Nd}]/u.test(p.text))
  }
  return -1
}

function opens(line: readonly Token[], i: number): boolean {
  const next = line[i + 1]
  if (!next || next.text === line[i]?.text) return false
  if (!next.fixed && (space.test(next.text[0] ?? '') || ends.test(next.text) || next.text[0] === '/')) return false
  return atWordBoundary(line, i, -1, precedesWord)
}

function closes(line: readonly Token[], i: number): boolean {
  const last = line[i - 1]
  if (!last || last.text === line[i]?.text || (!last.fixed && space.test(last.text.at(-1) ?? ''))) return false
  return atWordBoundary(line, i, 1, followsWord)
}

/** Reports whether a marker is at a word boundary in the given direction, skipping other markers. */
function atWordBoundary(line: readonly Token[], i: number, step: 1 | -1, isBoundary: (r: string) => boolean): boolean {
  let at = i + step
  for (; isMark(line[at]); at += step) if (line[at]?.text === line[i]?.text) return false
  const p = line[at]
  if (!p) return true
  const r = step > 0 ? String.fromCodePoint(p.text.codePointAt(0) ?? 32) : ([...p.text.slice(-2)].at(-1) ?? ' ')
  return isBoundary(r) || bordersUnspacedText(r, line[i - step])
}

/** Reports whether a marker borders a script that has no spaces. Between such text and a digit, `*` is arithmetic. */
function bordersUnspacedText(outside: string, inside: Token | undefined): boolean {
  return (unspaced(outside) || /[ー。、，！？：]/.test(outside)) && !/^[\d.]+$/.test(inside?.text ?? '')
}
