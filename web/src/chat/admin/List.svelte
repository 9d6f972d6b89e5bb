<script lang="ts" generics="T extends { id: string | number }">
  import { ChevronLeft, ChevronRight, type IconNode } from 'lucide'
  import type { Snippet } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import Empty from '../../ui/Empty.svelte'
  import Loaded from './Loaded.svelte'
  import type { Pager } from './resource.svelte'
  import { a } from './strings'

  interface Props {
    pager: Pager<T>
    /** The accessible name of the list. */
    label: string
    /** The icon, title and hint of the empty state. */
    icon: IconNode
    empty: string
    hint?: string
    row: Snippet<[T]>
  }

  /** A paged list with its loading, error and empty states. */
  let { pager, label, icon, empty, hint, row }: Props = $props()

  let list = $state<HTMLElement>()

  async function turn(loading: Promise<void>) {
    await loading
    list?.focus({ preventScroll: true })
    list?.scrollIntoView({ block: 'start' })
  }
</script>

<Loaded resource={pager}>
  {#snippet children(page)}
    {#if page.items.length > 0}
      <ul bind:this={list} tabindex="-1" aria-label={label} aria-busy={pager.loading}>
        {#each page.items as item (item.id)}<li>{@render row(item)}</li>{/each}
      </ul>
    {:else}
      <div role="status"><Empty {icon} title={empty}>{hint}</Empty></div>
    {/if}
    {#if page.next || pager.number > 1}
      <nav aria-label={a.pagesOf(label)}>
        <Button icon={ChevronLeft} disabled={pager.number === 1} onclick={() => turn(pager.previous())}>
          {a.previous}
        </Button>
        <span role="status">{a.pageNumber(pager.number)}</span>
        <Button icon={ChevronRight} disabled={!page.next} onclick={() => turn(pager.next())}>{a.next}</Button>
      </nav>
    {/if}
  {/snippet}
</Loaded>

<style>
  ul {
    margin: 0;
    padding: 0;
    border-top: 1px solid var(--line);
    list-style: none;
    outline: none;
  }

  li {
    display: flex;
    align-items: center;
    gap: var(--s3);
    min-height: 3.5rem;
    padding: var(--s2) 0;
    border-bottom: 1px solid var(--line);
  }

  nav {
    display: flex;
    align-items: center;
    justify-content: space-between;
    color: var(--quiet);
  }
</style>
