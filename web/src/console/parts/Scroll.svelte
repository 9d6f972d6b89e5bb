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
  let moves = $state(false)

  $effect(() => {
    if (!box) return
    const is = box
    const sizes = new ResizeObserver(() => (moves = is.scrollWidth > is.clientWidth))
    for (const part of [is, ...is.children]) sizes.observe(part)
    return () => sizes.disconnect()
  })
</script>

<!-- svelte-ignore a11y_no_noninteractive_tabindex (keyboard users need focus to scroll with the arrow keys) -->
<div
  class={['scroll', kind]}
  bind:this={box}
  role={moves ? 'group' : undefined}
  aria-label={moves ? label : undefined}
  tabindex={moves ? 0 : undefined}
>
  {@render children()}
</div>
