import { isAddress } from '../model/spans'

/** Replaces a range of the pasted text. */
interface Edit {
  readonly from: number
  readonly to: number
  readonly text: string
}

/** The most text that may separate two words of the HTML in the plain text, such as indentation and a list number. */
const wordGapMax = 200

/**
 * Adds the URLs of the HTML's links and the markers of its list items to the plain text. It follows the HTML's words
 * through the text, because the text has the better line breaks.
 */
export function withMarkup(text: string, page: Element): { text: string; hasList: boolean } {
  const markers = listMarkers(page)
  const edits: Edit[] = []
  let hasList = false
  let at = 0
  const skip = (node: Node): number | undefined => {
    let start: number | undefined
    for (const word of node.textContent?.match(/\S+/g) ?? []) {
      const offset = text.slice(at, at + word.length + wordGapMax).indexOf(word)
      if (offset < 0) continue
      start ??= at + offset
      at += offset + word.length
    }
    return start
  }
  const visit = (node: Node): number | undefined => {
    if (node instanceof Text) return skip(node)
    const start = [...node.childNodes].map(visit).find((index) => index !== undefined)
    if (start === undefined) return undefined
    const marker = markers.get(node)
    const edit = marker ? markItem(text, start, marker, node) : markLink(text, start, at, node)
    if (edit) edits.push(edit)
    hasList ||= !!(edit && marker)
    return start
  }
  if (markers.size > 0 || page.querySelector('a[href]')) visit(page)
  return { text: applied(text, edits), hasList }
}

function applied(text: string, edits: Edit[]): string {
  let out = ''
  let copied = 0
  let last: Edit | undefined
  for (const edit of edits.sort((a, b) => a.from - b.from || a.to - b.to)) {
    // An item that starts with a nested list shares its line with that list's first item.
    if (edit.from < copied || (edit.from === last?.from && edit.to === last.to)) continue
    out += text.slice(copied, edit.from) + edit.text
    copied = edit.to
    last = edit
  }
  return out + text.slice(copied)
}

function markLink(text: string, from: number, to: number, node: Node): Edit | undefined {
  const href =
    (node instanceof HTMLAnchorElement && node.getAttribute('href')?.replace(/[| ]/g, encodeURIComponent)) || ''
  if (!isAddress(href)) return undefined
  const label = text.slice(from, to)
  if (href.replace(/^mailto:|\/$/g, '') === label.replace(/\/$/, '') || text.trim() === href) return undefined
  return { from, to, text: /[<>\n]/.test(label) ? `${label} (${href})` : `<${href}|${label}>` }
}

/** Returns the indented marker of each list item. A single item, or a list in code or in a table, gets none. */
function listMarkers(page: Element): Map<Node, string> {
  const markers = new Map<Node, string>()
  const visit = (parent: Element, depth: number) => {
    let number = parent instanceof HTMLOListElement ? parent.start : undefined
    for (const child of parent.children) {
      if (child.matches('pre, table')) continue
      if (child instanceof HTMLLIElement) {
        if (number !== undefined && child.hasAttribute('value')) number = child.value
        markers.set(child, '  '.repeat(Math.max(0, depth - 1)) + (number === undefined ? '- ' : `${number++}. `))
      }
      visit(child, depth + Number(child.matches('ul, ol')))
    }
  }
  visit(page, 0)
  return markers.size > 1 ? markers : new Map()
}

/** The indentation and the marker, if any, that the source program put before an item. */
const copiedPrefix = /^[ \t]*(?:(?:[•◦▪‣·●○■§o*#–\uf0b7\uf0a7-]|\(?(?:\d+(?:\.\d+)*|[a-z]|[ivx]+)[.)])[ \t]+)?/iu

/** Puts a marker before the item whose text starts at `start`, provided that it starts a line. */
function markItem(text: string, start: number, marker: string, item: Node): Edit | undefined {
  const before = text.slice(Math.max(0, start - wordGapMax), start)
  const from = start - before.length + before.lastIndexOf('\n') + 1
  let to = from + (copiedPrefix.exec(text.slice(from, from + wordGapMax))?.[0].length ?? 0)
  if (to < start) return undefined
  // The item's own text can look like a marker, as in "A. Lincoln".
  if (to > start && item.textContent?.trimStart().startsWith(text.slice(start, to))) to = start
  return { from, to, text: marker }
}
