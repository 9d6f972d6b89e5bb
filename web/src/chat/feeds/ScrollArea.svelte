<script lang="ts">
  import type { Snippet } from 'svelte'

  /** The scrolling area of a view. */
  let { busy, children }: { busy?: boolean; children: Snippet } = $props()
</script>

<div aria-busy={busy}>{@render children()}</div>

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
