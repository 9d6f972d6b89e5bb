<script lang="ts">
  import type { Snippet } from 'svelte'
  import { listNavigation } from '../list-navigation'
  import { getNavigation } from '../navigation.svelte'
  import { keepScroll, positionOf } from '../scroll'

  interface Props {
    busy?: boolean
    /** Distinguishes the lists of one view, which each keep their position. */
    name?: string
    children: Snippet
  }

  /** The scrolling area of a view, with keyboard navigation for the list of cards in it. */
  let { busy, name = '', children }: Props = $props()
  const { workspace, route, returned } = getNavigation()
  // The parent recreates this component when the name changes.
  // svelte-ignore state_referenced_locally
  const key = `${workspace?.id} ${route.view ?? route.channelId} ${name}`
  const scroll = keepScroll(key)
  const navigation = listNavigation(positionOf(key), returned)
</script>

<div aria-busy={busy} data-messages {@attach scroll} {@attach navigation}>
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
