import type { Block, Inline, List } from './types'

/** Matches the start of a list item. The groups are the indentation, the marker and the marker's number. */
export const listMarker = /^([ \t]*)([-*•◦▪‣]|(0|[1-9]\d{0,3})[.)]) +/

/** Items that are indented further stay at this depth, as in Slack. */
const depthMax = 9

interface Item {
  readonly number?: number
  readonly content: Inline[]
  readonly lists: List[]
}

/** Builds nested lists from consecutive lines. */
export class ListBuilder {
  /** The lists that the next item can continue, outermost first. */
  readonly #open: { indent: number; items: Item[] }[] = []

  /** The outermost lists are appended to `blocks`. */
  constructor(readonly blocks: Block[]) {}

  /** Adds the item that starts with `marker`, a match of `listMarker`, and returns its empty content. */
  add([, space = '', , digits]: RegExpExecArray): Inline[] {
    const open = this.#open
    const indent = space.replaceAll('\t', '    ').length
    const item: Item = { ...(digits ? { number: +digits } : {}), content: [], lists: [] }
    // An item is nested if it is indented by at least two more spaces than its parent.
    const sibling = open.findIndex((list) => indent < list.indent + 2)
    const depth = Math.min(sibling < 0 ? open.length : sibling, depthMax - 1)
    const current = open.splice(depth)[0]
    const continues = current && (current.items[0]?.number === undefined) === !digits
    const items = continues ? current.items : []
    if (!continues) (open.at(-1)?.items.at(-1)?.lists ?? this.blocks).push({ type: 'list', items })
    items.push(item)
    open.push({ indent, items })
    return item.content
  }

  /** The content of the latest item, which an indented line continues. */
  get last(): Inline[] | undefined {
    return this.#open.at(-1)?.items.at(-1)?.content
  }
}
