/** Turns inline formats on and off, and keeps their markers valid while the user edits the text. */
import { codeBlocks, lineEnd, lineStart } from './format'
import {
  Boundaries,
  formats,
  graphemesOf,
  markers,
  readStyles,
  writeStyles,
  type NameLength,
  type StyledText,
} from './styled-text'

/** The text and the selection of an input. The optional fields last until the user moves the caret. */
export interface InputState {
  readonly value: string
  readonly start: number
  readonly end: number
  /** The formats for the next character, and the formats that the text around it should have. */
  readonly typing?: { readonly active: number; readonly lines?: Lines }
  /** True if the last edit needed no markers from the editor. Those that the user types stay where they are. */
  readonly manual?: boolean
}

/** Whole lines of an input, which start at the offset `from`. */
interface Lines extends StyledText {
  readonly from: number
}

const anyMarker = /[*_~`]/

/** Returns the formats of the selection, or of the next character to be typed. */
export function activeFormats(state: InputState): number {
  const { value, start, end, typing } = state
  if (typing || !anyMarker.test(value)) return typing?.active ?? 0
  const lines = linesAt(state, start, end)
  return start === end ? formatsAt(lines, start) : sharedFormats(lines, indexAt(lines, start), indexAt(lines, end))
}

/** Adds a format to the selection or removes it. Without a selection, it applies to what the user types next. */
export function toggleFormat(state: InputState, format: number, nameLength: NameLength): InputState {
  const lines = linesAt(state, state.start, state.end)
  const [start, end] = [indexAt(lines, state.start), indexAt(lines, state.end)]
  if (start === end) {
    const active = activeFormats({ ...state, end: state.start }) ^ format
    const caret = lines.from + caretAt(lines, start, active)
    return { value: state.value, start: caret, end: caret, typing: { active, lines } }
  }
  const { from, to } = new Boundaries(lines.text, nameLength).fit({ from: start, to: end, format })
  const write = (change: (style: number) => number) =>
    writeStyles(lines.text, restyled(lines.text, lines.styles, from, to, change), nameLength)
  const added = write((style) => style | format)
  const removes = sharedFormats(lines, from, to) & format || added.source === lines.source
  const written = removes ? write((style) => style & ~format) : added
  return written.source === lines.source ? state : replaced(state, lines, written, [from, to], 0)
}

/** Returns the state after an edit of the text, with the markers that keep its formats. */
export function keepFormats(before: InputState, after: InputState, nameLength: NameLength): InputState {
  const { from, to, text } = difference(before.value, after.value, after.end)
  const typing = from <= before.start && before.start <= to ? before.typing : undefined
  const unchanged = { ...after, manual: true }
  if (!typing?.active && !anyMarker.test(before.value)) return unchanged
  const lines = linesAt({ ...before, typing }, from, to)
  let [start, end] = [indexAt(lines, from), indexAt(lines, to)]
  let active = typing?.active ?? formatsAt(lines, from)
  const editsMarkers = start === end && /^[*_~`]*$/.test(text)
  if (!typing && (editsMarkers || (!active && (before.manual || !lines.styles.some(Boolean))))) return unchanged

  // Typing a closing marker ends its format, and deleting a marker deletes the character beyond it.
  const closed = Object.values(formats).find((format) => active & format && markers[format] === text)
  const atMarker = lines.offsets[start] !== from - lines.from && before.value[from] === text
  if (closed && from === to && atMarker) return toggleFormat(before, closed, nameLength)
  if (editsMarkers && !text) {
    const beyond = graphemesOf(lines.text).containing(from < before.start ? start - 1 : start)
    if (beyond) [start, end] = [beyond.index, beyond.index + beyond.segment.length]
  }
  if (typing && !text && lines.text[start] !== '\n') active = lines.styles[start] ?? 0

  const edited = lines.text.slice(0, start) + text + lines.text.slice(end)
  const styles = lines.styles.slice(0, start).concat(Array<number>(text.length).fill(0), lines.styles.slice(end))
  const wanted = restyled(edited, styles, start, start + text.length, () => active)
  const written = writeStyles(edited, wanted, nameLength)
  const index = (offset: number) => {
    if (offset <= from) return Math.min(indexAt(lines, offset), start)
    if (offset <= from + text.length) return start + offset - from
    return indexAt(lines, offset - text.length + to - from) + text.length - (end - start)
  }
  const result = replaced(before, lines, written, [index(after.start), index(after.end)], active)
  // Earlier lines need no more work.
  return result.typing && text.includes('\n') ? { ...result, typing: { active } } : result
}

/** Returns the shortest replacement that turns one text into another, and that ends at the caret if it has a choice. */
export function difference(before: string, after: string, caret: number) {
  const shorter = Math.min(before.length, after.length)
  let [head, tail] = [0, 0]
  while (head < shorter && before[head] === after[head]) head++
  while (tail < shorter && before.at(-1 - tail) === after.at(-1 - tail)) tail++
  if (head + tail > shorter) {
    tail = Math.min(tail, Math.max(shorter - head, after.length - caret))
    head = shorter - tail
  }
  if (/[\ud800-\udbff]/.test(after.charAt(head - 1))) head--
  if (tail > 0 && /[\udc00-\udfff]/.test(after.charAt(after.length - tail))) tail--
  return { from: head, to: before.length - tail, text: after.slice(head, after.length - tail) }
}

/** Returns the lines that a range touches, with all lines of their code blocks. */
function linesAt({ value, typing }: InputState, start: number, end: number): Lines {
  let [from, to] = [lineStart(value, start), lineEnd(value, end)]
  const blocks = codeBlocks(value)
  for (const block of blocks) if (block.from < to && block.to > to) to = lineEnd(value, block.to)
  for (const block of blocks.reverse()) if (block.from < from && block.to > from) from = lineStart(value, block.from)
  const known = typing?.lines
  if (known && known.from <= from && to <= known.from + known.source.length) return known
  return { ...readStyles(value.slice(from, to)), from }
}

/** Converts an offset in the input to an index in the text without markers. */
function indexAt({ from, offsets }: Lines, offset: number): number {
  return offsets.findLastIndex((at) => from + at < offset) + 1
}

/** Returns the formats whose markers are around an offset. */
function formatsAt(lines: Lines, offset: number): number {
  const index = indexAt(lines, offset)
  const at = offset - lines.from
  if (lines.offsets[index - 1] === at - 1) return lines.styles[index - 1] ?? 0
  return lines.offsets[index] === at ? (lines.styles[index] ?? 0) : 0
}

/** Returns the formats that all words of a range have. */
function sharedFormats({ text, styles }: StyledText, from: number, to: number): number {
  const found = [...formattable(text, styles, from, to)].filter((i) => /\S/.test(text.charAt(i)))
  return found.reduce((shared, i) => shared & (styles[i] ?? 0), found.length > 0 ? ~0 : 0)
}

/** Returns the indexes of a range without line breaks, code blocks and the prefixes of quotes and list items. */
function* formattable(text: string, styles: readonly number[], from: number, to: number): Iterable<number> {
  const excluded = new Uint8Array(text.length)
  for (const block of codeBlocks(text)) excluded.fill(1, block.from, block.to)
  for (const { 0: prefix, index } of text.matchAll(/^[ \t]*(?:(?:[>•*-]|\d+[.)]) +)+/gm))
    if (!styles[index]) excluded.fill(1, index, index + prefix.length)
  for (let i = from; i < to; i++) if (!excluded[i] && text[i] !== '\n') yield i
}

function restyled(text: string, styles: readonly number[], from: number, to: number, change: (old: number) => number) {
  const result = [...styles]
  for (const i of formattable(text, styles, from, to)) result[i] = change(styles[i] ?? 0)
  return result
}

/** The offsets before and after the markers at an index. */
const beforeMarkers = ({ offsets }: StyledText, index: number) => (offsets[index - 1] ?? -1) + 1
const afterMarkers = ({ offsets, source }: StyledText, index: number) => offsets[index] ?? source.length

/** Returns the offset for a caret at an index, inside the markers of the active formats. */
function caretAt(text: StyledText, index: number, active: number): number {
  const [previous = 0, next = 0] = [text.styles[index - 1], text.styles[index]]
  const staysBefore = previous ? previous & active : !(next & active)
  return (staysBefore ? beforeMarkers : afterMarkers)(text, index)
}

/** Returns the state with new content in place of some lines, and with a range of that content selected. */
function replaced(state: InputState, old: Lines, content: StyledText, range: [number, number], active: number) {
  const { from } = old
  const value = state.value.slice(0, from) + content.source + state.value.slice(from + old.source.length)
  const [start, end] = range
  if (start < end) return { value, start: from + afterMarkers(content, start), end: from + beforeMarkers(content, end) }
  const caret = from + caretAt(content, start, active)
  return { value, start: caret, end: caret, typing: { active, lines: { ...content, from } } }
}
