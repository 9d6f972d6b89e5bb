<script lang="ts" generics="E">
  import type { IconNode } from 'lucide'
  import type { Snippet } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import Empty from '../../ui/Empty.svelte'
  import Notice from '../../ui/Notice.svelte'
  import Progress from '../../ui/Progress.svelte'
  import { toastOnError } from '../../ui/toasts.svelte'
  import type { Feed } from '../model/types'
  import { t } from '../t'
  import VirtualList from '../VirtualList.svelte'
  import ScrollArea from './ScrollArea.svelte'

  interface Props {
    feed: Feed<E>
    key: (entry: E) => string
    /** The icon, title and hint of the empty state. */
    icon: IconNode
    empty: string
    hint: string
    /** The estimated height of a row. */
    rowRem?: number
    row: Snippet<[E]>
  }

  let { feed, key, icon, empty, hint, rowRem = 7, row }: Props = $props()

  const items = $derived(feed.items)
  let busy = $state(false)

  function load(request: Promise<void>) {
    busy = true
    toastOnError(request.finally(() => (busy = false)))
  }
</script>

<ScrollArea busy={feed.loading}>
  {#if feed.problem}
    <Notice kind="bad">
      {feed.problem}
      {#snippet actions()}<Button small {busy} onclick={() => load(feed.reload())}>{t.tryAgain}</Button>{/snippet}
    </Notice>
  {/if}
  <VirtualList {items} {key} {rowRem} partial={feed.hasMore} {row} />
  {#if feed.loading}
    <Progress label={t.loading} />
  {:else if feed.hasMore}
    <Button {busy} onclick={() => load(feed.more())}>{t.more}</Button>
  {:else if items.length === 0 && !feed.problem}
    <Empty {icon} title={empty}><p>{hint}</p></Empty>
  {/if}
</ScrollArea>
