/** The list follows new messages while it is within this many pixels of the bottom. */
const bottomThresholdPx = 24

/**
 * Keeps the scroll position stable when the layout changes, for example when history loads or the window resizes. The
 * top visible row stays in place, and a list at the bottom stays there until the user scrolls up.
 *
 * It records that row's offset in the content. Scrolling does not affect the offset, so any change is a layout shift,
 * and it scrolls by the same amount before the browser paints.
 *
 * Native anchoring (`overflow-anchor`) is disabled: not all browsers support it, and using both would correct twice.
 */
export class ScrollAnchor {
  /** Whether the list is scrolled to the newest message. */
  atEnd = false
  #row: Element | undefined
  #offset = 0
  #top = 0

  constructor(
    readonly box: HTMLElement,
    readonly rows: () => HTMLCollection,
    /** Whether the first row may lose its date and author when older messages load, so that it cannot be the anchor. */
    readonly firstMayShrink: () => boolean,
  ) {}

  /**
   * Handles a scroll event, and returns how far down the user has scrolled. `newest` is true if the last rendered row
   * is the newest message.
   */
  scrolled(newest: boolean): number {
    const moved = this.box.scrollTop - this.#top
    if (this.atEnd && newest && moved >= -1) return 0
    this.#compensate()
    this.reset(newest)
    return moved
  }

  /** Scrolls a row to a distance from the top, and anchors there. */
  place(row: Element, offset: number, newest: boolean): void {
    this.box.scrollTop = this.#offsetOf(row) - offset
    this.reset(newest)
  }

  /** Restores the scroll position. Call it after a DOM change and before paint. */
  restore(newest: boolean): void {
    this.atEnd &&= newest
    if (this.atEnd) this.box.scrollTop = this.box.scrollHeight
    else this.#compensate()
    this.#remember()
  }

  /** Anchors at the current scroll position, for example after a jump. */
  reset(newest: boolean): void {
    const { scrollHeight, scrollTop, clientHeight } = this.box
    this.atEnd = newest && scrollHeight - scrollTop - clientHeight <= bottomThresholdPx
    this.#remember()
  }

  #compensate(): void {
    if (!this.#row?.isConnected) return
    const moved = this.#offsetOf(this.#row) - this.#offset
    if (Math.abs(moved) >= 1) this.box.scrollTop += moved
  }

  #remember(): void {
    const rows = this.rows()
    this.#top = this.box.scrollTop
    const first = rows.length > 1 && this.firstMayShrink() ? 1 : 0
    this.#row = rows[Math.max(first, firstBelow(rows, this.box.getBoundingClientRect().top))]
    if (this.#row) this.#offset = this.#offsetOf(this.#row)
  }

  #offsetOf(row: Element): number {
    return row.getBoundingClientRect().top - this.box.getBoundingClientRect().top + this.box.scrollTop
  }
}

/** Returns the index of the first row that ends below the y coordinate `edge`, using binary search. */
export function firstBelow(rows: HTMLCollection, edge: number): number {
  let from = 0
  let to = rows.length
  while (from < to) {
    const middle = (from + to) >> 1
    if ((rows[middle]?.getBoundingClientRect().bottom ?? 0) > edge) to = middle
    else from = middle + 1
  }
  return from
}
