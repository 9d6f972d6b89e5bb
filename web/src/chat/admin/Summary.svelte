<script lang="ts">
  import type { Snippet } from 'svelte'

  interface Props {
    title: string
    /** Facts for the second line. Empty ones are omitted. */
    details?: readonly (string | false | undefined)[]
    /** Tags that follow the title. */
    children?: Snippet
  }

  /** The text of a list row. */
  let { title, details = [], children }: Props = $props()
</script>

<div>
  <p class="title"><bdi>{title}</bdi>{@render children?.()}</p>
  <p class="details">
    {#each details.filter(Boolean) as detail, i (i)}{i > 0 ? ' · ' : ''}<bdi>{detail}</bdi>{/each}
  </p>
</div>

<style>
  div {
    flex: 1;
    min-width: 0;
    overflow-wrap: anywhere;
  }

  .title {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 0 var(--s2);
    font-weight: 550;
  }

  .details {
    color: var(--quiet);
    font-size: var(--small);
  }
</style>
