/** Parses Slack's text formats into the tree that `parseBody` returns. */
import { language } from '../../ui/language.svelte'
import { lineText, parseBody } from './body'
import { isGroupId } from './groups.svelte'
import { isAddress, isEveryone, spans } from './spans'
import { timeZone } from './time-zone.svelte'
import type { Block, Inline, List } from './types'

/** Unicode noncharacters stand for these characters while `parseBody` runs, so that they stay text. */
const special = '<>@*_~`'
const hideOne = (c: string) => String.fromCharCode(0xfdd0 + special.indexOf(c))
const hide = (s: string) => s.replace(/[<>@]/g, hideOne)
const restore = (s: string) => s.replace(/[\ufdd0-\ufdd6]/g, (c) => special.charAt(c.charCodeAt(0) - 0xfdd0))

const entities: Record<string, string> = { '&lt;': '<', '&gt;': '>', '&amp;': '&' }
export const unescape = (s: string) => s.replace(/&(?:lt|gt|amp);/g, (e) => entities[e] ?? e)

export const escape = (s: string) => s.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;')

/**
 * Matches the text between the brackets of a reference. Everything else stays text. The server has the same pattern in
 * slack/mrkdwn, whose testdata/references.json tests both.
 */
const referencePattern = new RegExp(
  String.raw`^(?:[@#][\p{L}\p{N}\p{M}._-]+` +
    String.raw`|!(?:here|channel|everyone|group|subteam\^[\w-]+|date\^[^|\n]+)` +
    String.raw`|(?:[a-z][a-z0-9+.-]*://|(?:mailto|tel|sms|sips?|callto|facetime|skype|xmpp):)[^| \t\n\f\r]+)(?:\||$)` +
    String.raw`|^https?://[^| \t\n\f\r][^|\n]*\|`,
  'iu',
)

/** Reports whether `<inner>` is a mention, a date or a link. */
export const isReference = (inner: string) => referencePattern.test(inner)

/** Splits mrkdwn so that the parts at odd indexes are the contents of `<…>` references. */
function splitReferences(s: string): string[] {
  const parts: string[] = []
  let at = 0
  for (const { 0: all, 1: inner = '', index } of s.matchAll(/<([^<>]+)>/g)) {
    if (!isReference(inner)) continue
    parts.push(s.slice(at, index), inner)
    at = index + all.length
  }
  return [...parts, s.slice(at)]
}

/** Parses mrkdwn. A typed `@here` is a mention only if `linkNames` is true. */
export function mrkdwn(source: string, linkNames = false): Block[] {
  const text = splitReferences(source)
    .map((part, i) => (i % 2 ? reference(part) : unescape(part).replace(/<(?:@(?=[^<>\n]+>))?/g, hide)))
    .join('')
    .replace(/^>(?=[^\s>])/gm, '> ')
  const parts = spans(text).map(({ kind, raw }) => {
    if (kind === 'code')
      return raw.replace(/<([^<>|]*)\|?([^<>]*)>/g, (_, id: string, label: string) => inCode(id, label))
    if (kind === 'name' && !linkNames) return hide(raw)
    return raw
  })
  return parseBody(parts.join('')).map(restoreBlock)
}

/** Returns the text that a reference has in code. */
function inCode(id: string, label: string): string {
  const sign = /^[@#!]/.exec(id)?.[0] ?? ''
  return sign.replace('!', '@') + (label || id.slice(sign.length))
}

/** Converts the content of a reference to Parley's text. */
function reference(inner: string): string {
  const bar = inner.indexOf('|')
  const id = unescape(bar < 0 ? inner : inner.slice(0, bar))
  const label = hide(unescape(bar < 0 ? '' : inner.slice(bar + 1)).replaceAll('\n', ' '))
  if (/^[@#]/.test(id)) return `<${id}|${restore(label).replace(/^[@#]|[<>]/g, '')}>`
  if (id[0] !== '!') {
    const href = safeHref(id)
    if (href) return `<${href}|${label}>`
    const address = hide(id)
    return !label || label === address || label === address.replace(/^.*?:/, '')
      ? label || address
      : `${label} (${address})`
  }
  const [word = '', ...args] = id.slice(1).split('^')
  const keyword = word.toLowerCase().replace('group', 'channel')
  if (isEveryone(keyword)) return `<!${keyword}>`
  // The Slack API gives apps a group's ID with S for its first letter.
  const group = inner.slice(inner.indexOf('^') + 1).replace(/^S/, 'G')
  if (isGroupId(group.split('|')[0] ?? '')) return reference(`@${group}`)
  if (keyword !== 'date') return label || hide('@unknown-group')
  const date = hide(formatDate(args[0], args[1] ?? '')) || label || hide(args[1] ?? '')
  const href = safeHref(args[2] ?? '')
  return href ? `<${href}|${date}>` : date
}

/** Returns the address if it is an http, https or mailto URL, and otherwise ''. */
export function safeHref(address: string): string {
  const href = address.trim().replace(/[ <>`|]/g, encodeURIComponent)
  return isAddress(href) ? href : ''
}

const dateFormats: Record<string, Intl.DateTimeFormatOptions> = {
  date: { dateStyle: 'long' },
  date_num: { year: 'numeric', month: '2-digit', day: '2-digit' },
  date_slash: { year: 'numeric', month: '2-digit', day: '2-digit' },
  date_short: { dateStyle: 'medium' },
  date_long: { dateStyle: 'full' },
  date_long_full: { dateStyle: 'full' },
  time: { timeStyle: 'short' },
  time_secs: { timeStyle: 'medium' },
  ago: { dateStyle: 'medium', timeStyle: 'short' },
}

/** Fills in a Slack date format, such as `{date_short} at {time}`, in the user's time zone. Returns '' for a bad time. */
export function formatDate(seconds: unknown, format: string): string {
  const date = new Date(parseFloat(String(seconds)) * 1000)
  if (Number.isNaN(date.getTime())) return ''
  return format.replace(/\{((?:date|time|ago)\w*?)(?:_pretty)?\}/g, (token, name: string) => {
    const options = dateFormats[name]
    return options ? date.toLocaleString(language.tag, { ...options, timeZone: timeZone() }) : token
  })
}

function restoreBlock(b: Block): Block {
  if (b.type === 'code') return { ...b, text: restore(b.text) }
  if (b.type === 'list') return restoreList(b)
  return b.type === 'quote'
    ? { ...b, content: b.content.map(restoreBlock) }
    : { ...b, content: b.content.map(restoreInline) }
}

function restoreList(list: List): List {
  const items = list.items.map((i) => ({
    ...i,
    content: i.content.map(restoreInline),
    lists: i.lists.map(restoreList),
  }))
  return { ...list, items }
}

function restoreInline(i: Inline): Inline {
  if (i.type === 'link') {
    const content = i.content.map(restoreInline)
    const restored = link(restore(i.href), lineText(content))[0] ?? i
    return restored.type === 'link' ? { ...restored, content } : restored
  }
  if ('content' in i) return { ...i, content: i.content.map(restoreInline) }
  return i.type === 'text' || i.type === 'code' ? { ...i, text: restore(i.text) } : i
}

/** Parses text in which only emoji shortcodes have a meaning. */
export function plain(source: string): Inline[] {
  return source.split(/(?<![\p{L}\p{N}/])((?::[a-z0-9_+-]{1,80}:)+)(?![\p{L}\p{N}])/u).flatMap((part, i): Inline[] => {
    if (i % 2 === 0) return part ? [{ type: 'text', text: part }] : []
    return part
      .slice(1, -1)
      .split('::')
      .map((name) => ({ type: 'emoji', name }))
  })
}

/** Parses mrkdwn without formatting: references, URLs and emoji keep their meaning. */
export function literal(source: string): Inline[] {
  return splitReferences(source).flatMap((part, i) => {
    if (i % 2) {
      const source = part.replace(/\|.*/s, (label) => label.replace(/[*_~`]/g, hideOne))
      return mrkdwn(`<${source}>`).flatMap((b) => (b.type === 'paragraph' ? b.content : []))
    }
    const words = unescape(part).split(/\b(https?:\/\/[^\s<>]*[^\s<>.,;:!?)])/)
    return words.flatMap((s, n) => (n % 2 ? link(s, '') : plain(s)))
  })
}

/** Returns a link, or text with the address if the address is not allowed. */
export function link(address: string, label: string): Inline[] {
  const href = safeHref(address)
  const words = label.trim() ? label : address
  if (!href) return plain(address && words !== address ? `${words} (${address})` : words)
  const content = words === address ? [{ type: 'text', text: words } as const] : plain(words)
  return [{ type: 'link', href, content, ...(hidesAddress(words, href) ? { address: href } : {}) }]
}

/** Reports whether a label looks like a URL on another host than the link's. */
function hidesAddress(label: string, href: string): boolean {
  const host = (s: string) => s.toLowerCase().replace(/^(?:https?:\/\/|mailto:)?(?:www\.)?([^/?#\s]*).*$/s, '$1')
  const shown = /https?:\/\/\S+|\bwww\.\S+|^(?=\S*\p{L})[^\s.]+\.\S+$/iu.exec(label.trim())?.[0]
  return !!shown && host(shown) !== host(href)
}
