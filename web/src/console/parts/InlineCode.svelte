<script lang="ts">
  /** Shows a text in which backticks enclose commands and settings. */
  let { text }: { text: string } = $props()
</script>

{#each text.split('`') as part, i (i)}{#if i % 2}<code>{part}</code>{:else}{part}{/if}{/each}

<style>
  code {
    display: inline-block;
    padding: 0 var(--s1);
    border: 1px solid var(--line);
    border-radius: var(--round);
    background: var(--side);
  }
</style>
