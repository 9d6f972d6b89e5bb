<script lang="ts">
  import type { Snippet } from 'svelte'
  import { rememberFocus } from './focus'

  interface Props {
    /** The element that the popover is positioned against. */
    anchor: Element
    /** Called on Escape or an outside click. The parent must then unmount the popover. */
    onclose: () => void
    /** Which edge of the anchor the popover aligns with. */
    align?: 'start' | 'end'
    /** Set if it opens while a pointer is down. The browser would dismiss it when that pointer is released. */
    manual?: boolean
    children: Snippet
  }

  let { anchor, onclose, align = 'start', manual = false, children }: Props = $props()

  // A native popover is in the top layer, so it is never clipped and the browser handles dismissal.
  function show(popover: HTMLElement) {
    const place = () => {
      if (!anchor.isConnected) return
      const at = anchor.getBoundingClientRect()
      const own = popover.getBoundingClientRect()
      const gap = 4
      const below = at.bottom + gap + own.height <= innerHeight
      const top = below ? at.bottom + gap : at.top - gap - own.height
      const rtl = getComputedStyle(anchor).direction === 'rtl'
      const left = (align === 'start') !== rtl ? at.left : at.right - own.width
      popover.style.top = `${Math.max(gap, Math.min(top, innerHeight - own.height - gap))}px`
      popover.style.left = `${Math.max(gap, Math.min(left, innerWidth - own.width - gap))}px`
    }
    const restoreFocus = rememberFocus()
    popover.showPopover()
    place()
    popover.querySelector<HTMLElement>('input, button:enabled')?.focus()
    const size = new ResizeObserver(place)
    size.observe(popover)
    addEventListener('resize', place)
    const dismiss = (event: Event) => !popover.contains(event.target as Node) && onclose()
    if (manual) addEventListener('pointerdown', dismiss)
    return () => {
      restoreFocus()
      size.disconnect()
      removeEventListener('resize', place)
      removeEventListener('pointerdown', dismiss)
    }
  }
</script>

<!-- svelte-ignore a11y_no_static_element_interactions -->
<div
  popover={manual ? 'manual' : 'auto'}
  {@attach show}
  onkeydown={(event) => {
    // Escape closes only the popover, not the pane or editor that contains it.
    if (event.key !== 'Escape') return
    event.stopPropagation()
    if (manual) onclose()
  }}
  ontoggle={(event) => {
    if (event.newState === 'closed' && event.currentTarget.isConnected) onclose()
  }}
>
  {@render children()}
</div>

<style>
  div {
    position: fixed;
    inset: auto;
    max-width: calc(100vw - 8px);
    max-height: calc(100dvh - 8px);
    margin: 0;
    padding: 0;
    border: 0;
    border-radius: var(--round-large);
    background: var(--raised);
    color: var(--text);
    box-shadow: var(--shadow);
    overflow: auto;
  }
</style>
