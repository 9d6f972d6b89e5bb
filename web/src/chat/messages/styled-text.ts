/** Converts between a text with inline markers and the same text with a format for each character. */
import { closesBefore, opensAfter, tokensOf } from '../model/body'
import { after, before, nameMax, spans, touchesCode } from '../model/spans'

/** The bit of each inline format, outermost first. The first three are the parser's. */
export const formats = { bold: 1, italic: 2, struck: 4, code: 8 } as const
export const markers: Readonly<Record<number, string>> = { 1: '*', 2: '_', 4: '~', 8: '`' }

export interface StyledText {
  /** The text with markers. */
  readonly source: string
  /** The text without them. */
  readonly text: string
  /** For each code unit of `text`, its formats and its offset in `source`. */
  readonly styles: readonly number[]
  readonly offsets: readonly number[]
}

/** Returns the length of the picked name, such as `@Ann Lee`, that starts at an index, or 0. */
export type NameLength = (text: string, index: number) => number

export function readStyles(source: string): StyledText {
  const all = Array<number>(source.length).fill(0)
  for (const { from, to, style, marker, node } of tokensOf(source)) {
    all.fill(marker ? -1 : style | (node.type === 'code' ? formats.code : 0), from, to)
    if (node.type === 'code') all[from] = all[to - 1] = -1
  }
  const offsets = all.flatMap((style, i) => (style < 0 ? [] : i))
  return { source, offsets, text: offsets.map((i) => source[i]).join(''), styles: all.filter((style) => style >= 0) }
}

/** A range of the text that has a format. */
interface Run {
  readonly from: number
  readonly to: number
  readonly format: number
}

/** Each round parses the text once. */
const roundsMax = 4

/**
 * Adds the markers for the given formats. Markers work only around words, so a format grows to whole words, and a
 * range that the parser would not format gets none. The result therefore has no stray markers.
 */
export function writeStyles(text: string, styles: readonly number[], nameLength: NameLength): StyledText {
  const bounds = new Boundaries(text, nameLength)
  const code = bounds.runs(styles, formats.code)
  for (const { from, to } of code) bounds.join(from, to)
  let runs = [formats.bold, formats.italic, formats.struck]
    .flatMap((format) => bounds.runs(styles, format))
    .concat(code)
  for (let round = 0; ; round++) {
    const { source, offsets, stray } = withMarkers(text, round < roundsMax ? runs : [])
    if (stray.size === 0) return { source, text, styles, offsets }
    runs = runs.flatMap((run) => (stray.has(run) ? bounds.words(run) : run))
  }
}

/** Inserts the markers of runs, which are ordered from the outermost format, and finds those that have no effect. */
function withMarkers(text: string, runs: readonly Run[]) {
  const closing = runs.map((run) => ({ at: run.to, run })).reverse()
  const byPosition = Map.groupBy([...closing, ...runs.map((run) => ({ at: run.from, run }))], ({ at }) => at)
  const owners = new Map<number, Run>()
  const offsets: number[] = []
  let source = ''
  for (let i = 0; i <= text.length; i++) {
    for (const { run } of byPosition.get(i) ?? []) {
      owners.set(source.length, run)
      source += markers[run.format]
    }
    if (i < text.length) offsets.push(source.length)
    source += text.charAt(i)
  }
  const visible = runs.length > 0 ? readStyles(source).offsets : []
  return { source, offsets, stray: new Set(visible.flatMap((offset) => owners.get(offset) ?? [])) }
}

export const graphemesOf = (text: string) => new Intl.Segmenter().segment(text)

/** Knows where a text can have markers. */
export class Boundaries {
  /** 1 at the positions inside a link, a mention or code. */
  readonly #joined: Uint8Array
  readonly #graphemes: Intl.Segments

  constructor(
    readonly text: string,
    nameLength: NameLength,
  ) {
    this.#joined = new Uint8Array(text.length + 1)
    this.#graphemes = graphemesOf(text)
    let at = 0
    for (const { kind, raw } of spans(text)) {
      if (kind !== 'plain') this.join(at, at + (kind === 'name' ? nameLength(text, at) : raw.length))
      at += raw.length
    }
  }

  join(from: number, to: number): void {
    this.#joined.fill(1, from + 1, to)
  }

  #splits(at: number): boolean {
    return this.#joined[at] === 1 || this.#graphemes.containing(at)?.index !== at
  }

  /** Returns the nearest range that can have markers around it. It is empty if the given one has nothing to format. */
  fit({ from, to, format }: Run): Run {
    const { text } = this
    const isCode = format === formats.code
    const opens = (at: number) => !at || (isCode ? !touchesCode(before(text, at)) : opensAfter(before(text, at)))
    const closes = (at: number) =>
      at === text.length || (isCode ? !touchesCode(after(text, at)) : closesBefore(after(text, at)))
    const isSpace = (at: number) => /\s/.test(text.charAt(at))
    while (from < to && (isSpace(from) || (!isCode && this.#cannotLead(from, format)))) from++
    while (from < to && isSpace(to - 1)) to--
    if (from === to) return { from, to, format }
    while (!opens(from) || this.#splits(from)) from--
    while (to < text.length && (!closes(to) || this.#splits(to))) to++
    return { from, to, format }
  }

  /** Reports whether emphasis must start after a position. An underscore would become a part of a mention. */
  #cannotLead(at: number, format: number): boolean {
    const start = this.#joined.lastIndexOf(0, at)
    if (format === formats.italic && /@\S*$/.test(this.text.slice(Math.max(0, start - nameMax), start + 1))) return true
    return /[\p{Pe}\p{Pf}.,;:!?…]/u.test(this.text.charAt(at)) && !this.#joined[at + 1]
  }

  /** Returns the ranges that have a format. */
  runs(styles: readonly number[], format: number): Run[] {
    const found: Run[] = []
    // Code has no markers inside, so it ends wherever another format starts or ends.
    const mask = styles.map((style) => (style & format ? (format === formats.code ? style.toString(16) : 'x') : ' '))
    for (const { 0: match, index } of mask.join('').matchAll(/(\S)\1*/g)) {
      const run = this.fit({ from: index, to: index + match.length, format })
      const last = found.at(-1)
      if (!this.#canFormat(run, styles)) continue
      if (last && run.from <= last.to) found[found.length - 1] = { ...last, to: Math.max(last.to, run.to) }
      else found.push(run)
    }
    return found
  }

  #canFormat({ from, to, format }: Run, styles: readonly number[] = []): boolean {
    const isCode = format === formats.code || styles.slice(from, to).some((style) => style & formats.code)
    return from < to && (isCode || /[\p{L}\p{Nd}]/u.test(this.text.slice(from, to)))
  }

  /** Splits a run into its words. It returns nothing for a single word. */
  words({ from, to, format }: Run): Run[] {
    const styles = Array.from({ length: to }, (_, i) => (i >= from && /\S/.test(this.text.charAt(i)) ? format : 0))
    const words = this.runs(styles, format)
    return words.length > 1 ? words : []
  }
}
