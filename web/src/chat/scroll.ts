import { getContext, setContext } from 'svelte'

export interface ListFocus {
  /** Identifies the row that the user was last on. */
  rowKey?: string
}

interface Position extends ListFocus {
  top: number
  /** The measured rows of the element's virtual lists, by key. Without them, `top` would point at other rows. */
  readonly rowHeights: Map<string, number>
}

const positions = new Map<string, Position>()
const rowHeightsKey = Symbol()
const positionsMax = 100
/** How long a list may take to load the content that its position needs. */
const restoreTimeoutMs = 5_000

/** Returns the position that is kept under a key, and marks it as recently used. */
export function positionOf(key: string): Position {
  const position = positions.get(key) ?? { top: 0, rowHeights: new Map<string, number>() }
  positions.delete(key)
  positions.set(key, position)
  if (positions.size > positionsMax) positions.delete(positions.keys().next().value ?? '')
  return position
}

/**
 * Returns an attachment that gives an element the scroll position that the last one with the same key had. Call it
 * while the element's component initializes.
 */
export function keepScroll(key: string) {
  const position = positionOf(key)
  setContext(rowHeightsKey, position.rowHeights)
  return (element: HTMLElement) => {
    const wanted = position.top
    const content = new MutationObserver(restore)
    const size = new ResizeObserver(restore)
    const stop = new AbortController()
    let restoring = true
    const finish = () => {
      restoring = false
      content.disconnect()
      size.disconnect()
    }
    function restore() {
      element.scrollTop = wanted
      if (element.scrollTop >= wanted - 1) finish()
    }
    function remember() {
      if (!restoring) position.top = element.scrollTop
    }
    content.observe(element, { childList: true, subtree: true })
    size.observe(element)
    restore()
    const timer = setTimeout(finish, restoreTimeoutMs)
    const options = { signal: stop.signal, passive: true }
    for (const type of ['wheel', 'pointerdown', 'keydown']) element.addEventListener(type, finish, options)
    element.addEventListener('scroll', remember, options)
    return () => {
      finish()
      clearTimeout(timer)
      stop.abort()
    }
  }
}

/** Returns the map in which a virtual list records its rows' heights. Inside `keepScroll`, it outlives the list. */
export function getRowHeights(): Map<string, number> {
  return getContext<Map<string, number> | undefined>(rowHeightsKey) ?? new Map()
}

/** Returns the nearest ancestor that scrolls vertically. */
export function scrollParent(element: HTMLElement): HTMLElement {
  let parent = element.parentElement
  while (parent && !/auto|scroll/.test(getComputedStyle(parent).overflowY)) parent = parent.parentElement
  return parent ?? document.documentElement
}

/** The visible part of a scrolling element's content, and the start of a list in that content, in pixels. */
export interface Viewport {
  readonly top: number
  readonly height: number
  readonly listTop: number
}

/** Reports the viewport now and after every change, while it is displayed. Returns a function that stops. */
export function observeViewport(scroller: HTMLElement, list: HTMLElement, report: (v: Viewport) => void): () => void {
  function update() {
    const { scrollTop: top, clientHeight: height } = scroller
    const listTop = Math.round(top + list.getBoundingClientRect().top - scroller.getBoundingClientRect().top)
    if (height > 0) report({ top, height, listTop })
  }
  // The list moves when the content before it changes.
  const size = new ResizeObserver(update)
  function observeContent() {
    size.disconnect()
    for (const element of [scroller, ...scroller.children]) size.observe(element)
  }
  const content = new MutationObserver(observeContent)
  content.observe(scroller, { childList: true })
  observeContent()
  scroller.addEventListener('scroll', update, { passive: true })
  update()
  return () => {
    size.disconnect()
    content.disconnect()
    scroller.removeEventListener('scroll', update)
  }
}
