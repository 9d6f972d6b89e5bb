import { LinkifyIt } from 'linkify-it'

/** A link found in message text. */
export interface Link {
  readonly start: number
  readonly raw: string
  readonly href: string
}

const linkify = new LinkifyIt({ urlAuth: true })
/**
 * The longest text that could be a URL. Invisible formatting characters, such as direction overrides, end it. So
 * does U+FDD0, which stands for `<` in `mrkdwn`.
 */
const candidate = /(?:https?:\/\/|www\.)[^\s<>`"\p{Cf}\ufdd0]{1,4096}/iuy
const mailbox = /(?<![\w.%+@/-])_?([a-z\d][\w.%+-]{0,63})$/i
const mailHost = /@[a-z\d-]{1,63}(?:\.[a-z\d-]{1,63}){0,4}\.[a-z]{2,24}(?![a-z\d]|:\S)/iy
/** How far back to look for a formatting marker that a URL's last character could close. */
const lookBehind = 1000

/** Returns the web address that starts at index i, without the punctuation and formatting markers after it. */
export function urlAt(text: string, i: number): Link | undefined {
  candidate.lastIndex = i
  const typed = candidate.exec(text)?.[0]
  if (!typed) return undefined
  const scheme = /^w/i.test(typed) ? 'https://' : ''
  // The library rejects underscores in host names, but they are common on private networks.
  const masked = (scheme + typed).replace(/\/\/[^/?#]*/, (host) => host.replaceAll('_', 'x').replaceAll('~', ' '))
  let end = (linkify.matchAtStart(masked)?.lastIndex ?? 0) - scheme.length
  const line =
    text
      .slice(Math.max(0, i - lookBehind), i)
      .split('\n')
      .at(-1) ?? ''
  const trailing = `.,;:!?'${[...'*_~'].filter((marker) => isOpen(line, marker)).join('')}`
  while (end > 0 && trailing.includes(typed[end - 1] ?? '')) end--
  const raw = typed.slice(0, Math.max(0, end))
  return /^(https?:\/\/.|www\..+\..)/i.test(raw) ? { start: i, raw, href: scheme + raw } : undefined
}

/** Reports whether the last marker that borders a word in `line` starts emphasis. */
function isOpen(line: string, marker: string): boolean {
  for (let at = line.lastIndexOf(marker); at >= 0; at = at ? line.lastIndexOf(marker, at - 1) : -1) {
    const afterWord = /[a-z\d]/i.test(line[at - 1] ?? '')
    const beforeWord = !/[\s.,;:!?)]/.test(line[at + 1] ?? '')
    if (!afterWord || !beforeWord) return beforeWord
  }
  return false
}

/** Returns the email address whose @ is at index `at`, if it starts at or after `from`. */
export function emailAt(text: string, from: number, at: number): Link | undefined {
  mailHost.lastIndex = at
  const host = mailHost.exec(text)?.[0]
  const name = host && mailbox.exec(text.slice(Math.max(from, at - 70), at))?.[1]
  if (!name) return undefined
  const href = `mailto:${name}${host}`
  return linkify.matchAtStart(href)?.raw === href ? { start: at - name.length, raw: name + host, href } : undefined
}
