<script lang="ts">
  import type { List as ListBlock } from '../model/types'
  import Line from './Line.svelte'
  import List from './List.svelte' // oxlint-disable-line import/no-cycle -- renders itself recursively

  let { list, nested = false }: { list: ListBlock; nested?: boolean } = $props()

  /** The length of the longest number, which the indentation must fit. It is 0 for bullets. */
  const digits = $derived(list.items.reduce((most, item) => Math.max(most, `${item.number ?? ''}`.length), 0))
</script>

<svelte:element
  this={digits ? 'ol' : 'ul'}
  class="list"
  start={list.items[0]?.number}
  dir={nested ? undefined : 'auto'}
  style:--digits={digits}
>
  {#each list.items as { number, content, lists }, i (i)}
    <!-- prettier-ignore -->
    <li value={number}><Line {content} />{#each lists as inner, n (n)}<List list={inner} nested />{/each}</li>
  {/each}
</svelte:element>

<style>
  .list {
    margin: 0;
    padding-inline-start: max(var(--s6), (var(--digits) + 1.5) * 1ch);
    white-space: pre-wrap;
    overflow-wrap: anywhere;
  }
</style>
