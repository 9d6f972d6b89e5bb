<script lang="ts" generics="T">
  import type { Snippet } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import Notice from '../../ui/Notice.svelte'
  import Progress from '../../ui/Progress.svelte'
  import { errorText } from '../model/errors'
  import type { PagedList } from '../model/paged.svelte'
  import { i18n } from '../strings/i18n.svelte'
  import PollError from './PollError.svelte'

  interface Props {
    list: PagedList<T>
    children: Snippet<[rows: T[]]>
    empty: Snippet
  }

  /** Polls a paginated list, and shows its rows with a button for the next page. */
  let { list, children, empty }: Props = $props()
  const { t } = $derived(i18n)
  const { poller } = $derived(list)
  $effect(() => poller.watch())
</script>

{#if poller.error?.kind === 'not_found'}
  <!-- A filter names something that does not exist. -->
  {@render empty()}
{:else if poller.value}
  <PollError {poller} />
  {#if poller.value.rows.length}{@render children(poller.value.rows)}{:else}{@render empty()}{/if}
  {#if poller.value.hasMore}<div><Button busy={list.loadingMore} onclick={list.showMore}>{t.more}</Button></div>{/if}
{:else if poller.error}
  <Notice kind="bad">{errorText(poller.error, t)}</Notice>
{:else}
  <Progress label={t.loading} />
{/if}
