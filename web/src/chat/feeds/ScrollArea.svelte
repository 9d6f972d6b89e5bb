<script lang="ts">
  import type { Snippet } from 'svelte'
  import { getNavigation } from '../navigation.svelte'
  import { keepScroll } from '../scroll'

  interface Props {
    busy?: boolean
    /** Distinguishes the lists of one view, which each keep their position. */
    name?: string
    children: Snippet
  }

  /** The scrolling area of a view. */
  let { busy, name = '', children }: Props = $props()
  const { workspace, route } = getNavigation()
  // The parent recreates this component when the name changes.
  // svelte-ignore state_referenced_locally
  const scroll = keepScroll(`${workspace?.id} ${route.view ?? route.channelId} ${name}`)
</script>

<div aria-busy={busy} data-messages {@attach scroll}>
  {@render children()}
</div>

<style>
  div {
    display: flex;
    flex: 1;
    flex-direction: column;
    gap: var(--s2);
    min-height: 0;
    padding: var(--s4) max(var(--s4), 50% - 28rem);
    overflow: hidden auto;
  }
</style>
