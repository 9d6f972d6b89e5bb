<script lang="ts">
  import type { Snippet } from 'svelte'
  import Logo from './Logo.svelte'

  /** A page layout with a single card. */
  let { children }: { children: Snippet } = $props()
</script>

<main>
  <Logo />
  {@render children()}
</main>

<style>
  main {
    display: grid;
    align-content: center;
    justify-items: start;
    gap: var(--s4);
    width: min(26rem, 100%);
    min-height: 100dvh;
    margin: auto;
    padding: var(--s6) var(--s4) 18dvh;
    overflow-wrap: anywhere;
  }
</style>
