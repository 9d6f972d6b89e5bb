<script lang="ts" generics="T">
  import { Virtualizer } from '@tanstack/virtual-core'
  import { tick, untrack, type Snippet } from 'svelte'
  import type { HTMLAttributes } from 'svelte/elements'
  import { getRowHeights, observeViewport, scrollParent, type Viewport } from './scroll'

  interface Props extends HTMLAttributes<HTMLUListElement> {
    items: readonly T[]
    key: (item: T) => string
    /** The estimated height of a row that has not been rendered yet. */
    rowRem: number
    /** Set if the list has more items than have been loaded. */
    partial?: boolean
    /** An item whose row stays rendered, such as the list's tab stop. */
    keep?: T
    row: Snippet<[T]>
  }

  /**
   * A list that renders only the rows near the viewport of its scrolling ancestor, which can hold other content too.
   *
   * It also renders the first and the last row, and the last used one with its neighbors. Focus therefore survives
   * scrolling, and keyboard navigation always finds its next target in the DOM.
   */
  let { items, key, rowRem, partial = false, keep, row, ...attributes }: Props = $props()

  const overscanPx = 800
  const remPx = parseFloat(getComputedStyle(document.documentElement).fontSize)
  const heights = getRowHeights()

  let list = $state<HTMLElement>()
  let viewport = $state.raw<Viewport>()
  /** Changes whenever the virtualizer has measured a row. */
  let version = $state(0)
  let usedKey = $state<string>()

  const keys = $derived(items.map(key))
  const keyAt = $derived.by(() => {
    const all = keys
    return (index: number) => all[index] ?? ''
  })
  const usedIndex = $derived(usedKey === undefined ? -1 : keys.indexOf(usedKey))
  const keptIndex = $derived(keep === undefined ? -1 : items.indexOf(keep))
  const listTop = $derived(viewport?.listTop ?? 0)

  let scroller: HTMLElement | null = null
  const estimateSize = (index: number) => heights.get(keyAt(index)) ?? rowRem * remPx
  const virtualizer = new Virtualizer<HTMLElement, HTMLElement>({
    count: 0,
    estimateSize,
    getScrollElement: () => scroller,
    // The virtualizer only measures and positions the rows. The browser's scroll anchoring keeps the scroll position.
    scrollToFn: () => undefined,
    observeElementOffset: () => undefined,
    observeElementRect: () => undefined,
    onChange: () => untrack(() => version++),
    measureElement(element) {
      const index = Number(element.dataset.index)
      // A hidden row has no height.
      const height = element.getBoundingClientRect().height || estimateSize(index)
      heights.set(keyAt(index), height)
      return height
    },
  })
  virtualizer.shouldAdjustScrollPositionOnItemSizeChange = () => false

  /** The positions of all rows in the scrolling content. */
  const layout = $derived.by(() => {
    void version
    virtualizer.setOptions({ ...virtualizer.options, count: keys.length, getItemKey: keyAt, scrollMargin: listTop })
    return { end: listTop + virtualizer.getTotalSize(), positions: virtualizer.measurementsCache }
  })

  /** Returns the range of rows that are within `marginPx` of the viewport. The end is exclusive. */
  export function visibleRange(marginPx = 0): [from: number, to: number] {
    const { end } = layout
    if (!viewport) return [0, 0]
    const [top, bottom] = [viewport.top - marginPx, viewport.top + viewport.height + marginPx]
    const indexAt = (offset: number) => virtualizer.getVirtualItemForOffset(offset)?.index ?? -1
    return [top >= end ? keys.length : Math.max(0, indexAt(top)), bottom <= listTop ? 0 : indexAt(bottom) + 1]
  }

  /** Scrolls an item's row to the middle of the viewport, and returns it. */
  export async function reveal(item: T): Promise<Element | null | undefined> {
    usedKey = key(item)
    await tick()
    const element = list?.querySelector(`:scope > [data-index="${usedIndex}"]`)
    element?.scrollIntoView({ block: 'center' })
    return element
  }

  /** The rendered rows, each with the height of the omitted rows before it. */
  const rows = $derived.by(() => {
    const [from, to] = visibleRange(overscanPx)
    const near = Array.from({ length: to - from }, (_, i) => from + i)
    const used = usedIndex < 0 ? [] : [usedIndex - 1, usedIndex, usedIndex + 1]
    const indexes = [...new Set([0, ...near, ...used, keptIndex, items.length - 1])]
    let end = listTop
    return indexes
      .sort((a, b) => a - b)
      .flatMap((index) => {
        const position = index >= 0 && layout.positions[index]
        if (!position) return []
        const gap = position.start - end
        end = position.end
        return { index, gap, key: keyAt(index), item: items[index] as T }
      })
  })

  function observe(element: HTMLElement) {
    return untrack(() => {
      scroller = scrollParent(element)
      const unmount = virtualizer._didMount()
      virtualizer._willUpdate()
      const stop = observeViewport(scroller, element, (changed) => (viewport = changed))
      return () => {
        stop()
        unmount()
      }
    })
  }

  function measure(element: HTMLElement) {
    untrack(() => virtualizer.measureElement(element))
    return () => virtualizer.measureElement(null)
  }
</script>

<ul {...attributes} bind:this={list} {@attach observe}>
  {#each rows as shown (shown.key)}
    {const item = $derived(shown.item)}
    {const use = () => (usedKey = shown.key)}
    {#if shown.gap >= 1}<li class="spacer" aria-hidden="true" style:height="{shown.gap}px"></li>{/if}
    <li
      data-index={shown.index}
      data-key={shown.key}
      aria-posinset={shown.index + 1}
      aria-setsize={partial ? -1 : items.length}
      onfocusin={use}
      onpointerdown={use}
      {@attach measure}
    >
      {@render row(item)}
    </li>
  {/each}
</ul>

<style>
  ul {
    margin: 0;
    padding: 0;
    list-style: none;
  }

  /* A row's height includes the margins of its content. */
  li {
    display: flow-root;
  }

  /* The outline follows the content, without its margins. */
  li:focus-visible {
    outline: none;
  }

  li:focus-visible > :global(*) {
    outline: 2px solid var(--accent);
    outline-offset: -1px;
  }

  .spacer {
    overflow-anchor: none;
  }
</style>
