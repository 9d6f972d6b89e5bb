import { isAddress, spans } from '../model/spans'
import type { Replacement } from './format'

/** Shrinks a selection to its visible text. */
function trimmed(value: string, from: number, to: number) {
  const words = value.slice(from, to).trim()
  if (words) from = value.indexOf(words, from)
  return { from, to: from + words.length, words }
}

/** Inserts a link around the selection, and selects the part that the user still has to fill in. */
export function startLink(value: string, start: number, end: number): Replacement {
  const { from, to, words } = trimmed(value, start, end)
  const [label, address] = isAddress(words) ? ['', words] : [words.replace(/\s*\n\s*/g, ' '), 'https://']
  const text = `[${label}](${address})`
  if (!label) return { from, to, text, start: from + 1, end: from + 1 }
  return { from, to, text, start: from + label.length + 3, end: from + text.length - 1 }
}

/**
 * Returns the effect of pasting a URL over selected words, which become its label. It returns undefined if the paste
 * should replace the selection as usual, for example in code or in another link.
 */
export function linkSelection(value: string, start: number, end: number, pasted: string): Replacement | undefined {
  const address = pasted.trim().replaceAll('|', '%7C')
  const { from, to, words } = trimmed(value, start, end)
  if (!words || !isAddress(address) || value.endsWith('](', from)) return undefined
  let at = 0
  for (const { kind, raw } of spans(value)) {
    if (kind !== 'plain' && at < to && at + raw.length > from) return undefined
    at += raw.length
  }
  const isLink = (text: string) => spans(text).some((s) => s.kind === 'link' && s.raw === text)
  const text = [`[${words}](${address})`, `<${address}|${words}>`].find(isLink)
  return text ? { from, to, text, start: from + text.length, end: from + text.length } : undefined
}
