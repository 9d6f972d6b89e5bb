<script lang="ts">
  import type { Snippet } from 'svelte'

  interface Props {
    /** The accessible name of the content. */
    label: string
    class?: string
    children: Snippet
  }

  /** A container that scrolls a wide table horizontally so that the page does not overflow. */
  let { label, class: kind = '', children }: Props = $props()
  let box = $state<HTMLDivElement>()
  let overflows = $state(false)

  $effect(() => {
    if (!box) return
    const element = box
    const sizes = new ResizeObserver(() => (overflows = element.scrollWidth > element.clientWidth))
    for (const part of [element, ...element.children]) sizes.observe(part)
    return () => sizes.disconnect()
  })
</script>

<!-- svelte-ignore a11y_no_noninteractive_tabindex (keyboard users need focus to scroll with the arrow keys) -->
<div
  class={['scroll', kind]}
  bind:this={box}
  role={overflows ? 'group' : undefined}
  aria-label={overflows ? label : undefined}
  tabindex={overflows ? 0 : undefined}
>
  {@render children()}
</div>
