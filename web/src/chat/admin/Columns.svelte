<script lang="ts">
  import type { Snippet } from 'svelte'

  /** Places fields side by side, and wraps them on narrow screens. */
  let { children }: { children: Snippet } = $props()
</script>

<div>{@render children()}</div>

<style>
  div {
    display: flex;
    flex-wrap: wrap;
    gap: var(--s3);
  }

  div > :global(*) {
    flex: 1 1 9rem;
    align-content: start;
    min-width: 0;
  }

  div > :global(:first-child) {
    flex: 2 1 16rem;
  }
</style>
