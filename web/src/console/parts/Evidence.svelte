<script lang="ts">
  import ServerText from './ServerText.svelte'

  /** A list of sentences from the control plane, such as the observations behind a verdict. */
  let { label, lines = [] }: { label: string; lines?: string[] } = $props()
</script>

{#if lines.length}
  <div>
    <p class="quiet">{label}</p>
    <ul aria-label={label}>
      {#each lines as line, i (i)}<li class="long"><ServerText text={line} /></li>{/each}
    </ul>
  </div>
{/if}

<style>
  ul {
    margin: 0;
    padding-inline-start: var(--s4);
  }
</style>
