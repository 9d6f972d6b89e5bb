import { emailAt, urlAt, type Link } from './links'

/**
 * A span of message text, parsed by the same rules as the server's `markup` package (see the message text format in
 * docs/api/protocol.md). The format has no escaping, and only the forms below have special meaning.
 */

export type Span =
  | { kind: 'plain'; raw: string }
  | { kind: 'code'; raw: string }
  | { kind: 'person' | 'everyone' | 'channel' | 'link'; raw: string; id: string; label: string }
  /** `names` lists the candidate usernames for an `@` mention, best first. The first one that exists is used. */
  | { kind: 'name'; raw: string; names: string[] }

/** Splits text into spans. Concatenating their `raw` fields reproduces the text. */
export function spans(text: string): Span[] {
  const out: Span[] = []
  let plain = 0
  starts.lastIndex = 0
  for (let m = starts.exec(text); m; m = starts.exec(text)) {
    const email = m[0] === '@' ? emailAt(text, plain, m.index) : undefined
    const s = email ? linkSpan(email) : special(text, m.index)
    if (!s) continue
    const start = email?.start ?? m.index
    if (plain < start) out.push({ kind: 'plain', raw: text.slice(plain, start) })
    out.push(s)
    plain = starts.lastIndex = start + s.raw.length
  }
  if (plain < text.length) out.push({ kind: 'plain', raw: text.slice(plain) })
  return out
}

const starts = /[`<@[]|http|www\./gi

function special(text: string, i: number): Span | undefined {
  switch (text[i]) {
    case '`':
      return code(text, i)
    case '<':
      return bracketed(text, i)
    case '[':
      return markdownLink(text, i)
    case '@':
      return canStartMention(before(text, i)) ? parseMention(text, i) : undefined
    default: {
      const r = before(text, i)
      const url = r !== '_' && inWord(r) && !unspaced(r) ? undefined : urlAt(text, i)
      return url && linkSpan(url)
    }
  }
}

/** Returns the code point before index i, or '' at the start of the text. */
export function before(text: string, i: number): string {
  const low = text.charCodeAt(i - 1)
  return low >= 0xdc00 && low < 0xe000 ? text.slice(Math.max(0, i - 2), i) : text.slice(Math.max(0, i - 1), i)
}

export function after(text: string, i: number): string {
  return i < text.length ? String.fromCodePoint(text.codePointAt(i) ?? 0) : ''
}

const fence = '```'

/** Parses a fenced code block, or inline code, which must be on one line and not touch a word. */
function code(text: string, i: number): Span | undefined {
  if (text.startsWith(fence, i)) {
    const end = text.indexOf(fence, i + fence.length)
    return end > i + fence.length ? { kind: 'code', raw: text.slice(i, end + fence.length) } : undefined
  }
  let end = i + 1
  while (end < text.length && text[end] !== '`' && text[end] !== '\n') end++
  if (end === i + 1 || text[end] !== '`') return undefined
  if (touchesCode(before(text, i)) || touchesCode(after(text, end + 1))) return undefined
  return { kind: 'code', raw: text.slice(i, end + 1) }
}

/** Reports whether a character next to a backtick keeps it from starting or ending inline code. */
export function touchesCode(r: string): boolean {
  return letter.test(r) && !unspaced(r)
}

/** The length limit for text between < and >, in UTF-8 bytes to match the server. */
const bracketMax = 4096
const utf8 = new TextEncoder()

function bracketed(text: string, i: number): Span | undefined {
  let end = i + 1
  while (end < text.length && end - i < bracketMax && !'<>\n'.includes(text[end] ?? '')) end++
  if (text[end] !== '>' || utf8.encode(text.slice(i, end)).length >= bracketMax) return undefined
  const inner = text.slice(i + 1, end)
  const bar = inner.indexOf('|')
  const id = bar < 0 ? inner : inner.slice(0, bar)
  const rest = { raw: text.slice(i, end + 1), label: bar < 0 ? '' : inner.slice(bar + 1) }
  if (id.length < 2) return undefined
  if (id[0] === '@') return { kind: 'person', id: id.slice(1), ...rest }
  if (id[0] === '#') return { kind: 'channel', id: id.slice(1), ...rest }
  if (id[0] === '!' && isEveryone(id.slice(1))) return { kind: 'everyone', id: id.slice(1), ...rest }
  return isAddress(id) ? { kind: 'link', id, ...rest } : undefined
}

const markdownLinkPattern = /\[([^[\]<>\n]+)\]\(((?:[^ \t\r\n()]|\([^ \t\r\n()]*\))+)\)/y

/** Parses `[label](url)`. The URL may contain parentheses in pairs that are not nested. */
function markdownLink(text: string, i: number): Span | undefined {
  markdownLinkPattern.lastIndex = 0
  const [raw = '', label = '', id = ''] = markdownLinkPattern.exec(text.slice(i, i + bracketMax)) ?? []
  return isAddress(id) && utf8.encode(raw).length <= bracketMax ? { kind: 'link', raw, id, label } : undefined
}

/** Reports whether s is a URL that is safe to link to. */
export function isAddress(s: string): boolean {
  return /^(https?:\/\/|mailto:)[^ \t\n<>`]+$/i.test(s)
}

function linkSpan({ raw, href }: Link): Span {
  return { kind: 'link', raw, id: href, label: raw === href ? '' : raw }
}

/** The maximum username length and candidates per mention. In scripts without spaces, a name can end anywhere. */
export const nameMax = 80
const namesMax = 16

function parseMention(text: string, i: number): Span | undefined {
  let ends: number[] = []
  let at = i + 1
  let last = ''
  for (let n = 0; n < nameMax; n++) {
    const r = after(text, at)
    if (!r || !inWord(r)) break
    if (last && (mark.test(r) || unspaced(last) || unspaced(r))) ends.push(at)
    last = r
    at += r.length
  }
  if (!last) return undefined
  ends = [...ends.slice(0, namesMax - 1), at]
  const raw = text.slice(i, at)
  const names = ends
    .reverse()
    .filter((end) => !isEveryone(text.slice(i + 1, end)) || standsAlone(text.slice(end, end + 2 * nameMax)))
    .map((end) => text.slice(i + 1, end))
  return names.length ? { kind: 'name', raw, names } : undefined
}

/** Reports whether a keyword such as @here ends before `rest`, so that @here-and-now does not notify everyone. */
function standsAlone(rest: string): boolean {
  const r = after(rest.replace(/^[._\-/]+/, ''), 0)
  return !r || !inWord(r) || unspaced(r)
}

/** Reports whether an @ after r can start a mention. It cannot inside a word, such as an email address. */
function canStartMention(r: string): boolean {
  return !r || unspaced(r) || (!inWord(r) && r !== '@')
}

export function isEveryone(word: string): boolean {
  return /^(channel|here|everyone)$/i.test(word)
}

/** Normalizes a name for case-insensitive comparison. */
export function fold(name: string): string {
  return name.normalize('NFC').toLowerCase()
}

const letter = /[\p{L}\p{Nd}]/u
const mark = /[._-]/
const word = /[\p{L}\p{Nd}\p{M}._-]/u
const joined =
  /[\p{Script=Han}\p{Script=Hiragana}\p{Script=Katakana}\p{Script=Hangul}\p{Script=Thai}\p{Script=Lao}\p{Script=Khmer}\p{Script=Myanmar}]/u

function inWord(r: string): boolean {
  return word.test(r)
}

/** Reports whether r belongs to a script that has no spaces between words or attaches suffixes to names. */
export function unspaced(r: string): boolean {
  return r > '\u0e00' && joined.test(r)
}
