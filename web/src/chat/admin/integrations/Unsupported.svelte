<script lang="ts">
  import Notice from '../../../ui/Notice.svelte'
  import { serverPhrase } from '../../server-text'
  import { a } from '../strings'

  /** Lists the parts of a manifest that have no effect. Each has the form "path: reason". */
  let { parts }: { parts: readonly string[] } = $props()
</script>

{#if parts.length > 0}
  <Notice kind="warn">{a.unsupportedCount(parts.length)}</Notice>
  <ul aria-label={a.unsupported}>
    {#each parts as part, i (i)}
      {const [path, ...reason] = $derived(part.split(': '))}
      <li><span>{path}</span> {serverPhrase(reason.join(': '))}</li>
    {/each}
  </ul>
{:else}
  <Notice>{a.allSupported}</Notice>
{/if}

<style>
  ul {
    display: grid;
    gap: var(--s2);
    margin: 0;
    padding: 0;
    list-style: none;
    font-size: var(--small);
    overflow-wrap: anywhere;
  }

  span {
    display: block;
    color: var(--quiet);
    font-family: var(--mono);
  }
</style>
