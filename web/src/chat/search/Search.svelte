<script lang="ts">
  import { Search as Glass } from 'lucide'
  import { untrack } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import Empty from '../../ui/Empty.svelte'
  import { language } from '../../ui/language.svelte'
  import Notice from '../../ui/Notice.svelte'
  import Progress from '../../ui/Progress.svelte'
  import Avatar from '../Avatar.svelte'
  import { isVisible } from '../channels'
  import Result from '../feeds/Result.svelte'
  import ScrollArea from '../feeds/ScrollArea.svelte'
  import { getNavigation } from '../navigation.svelte'
  import type { Workspace } from '../model/types'
  import { s } from '../sidebar/strings'
  import { t } from '../t'
  import { formatShort } from '../time'
  import VirtualList from '../VirtualList.svelte'
  import { searchFor, searchTabs } from './results.svelte'
  import SearchField from './SearchField.svelte'
  import SearchFilters from './SearchFilters.svelte'

  let { workspace }: { workspace: Workspace } = $props()
  const nav = getNavigation()

  /** Changes only with the text, so that opening a result does not repeat the search. */
  const query = $derived(nav.route.query ?? '')
  let typed = $derived(query)
  let field = $state<HTMLInputElement>()
  let search = $derived.by(() => {
    const text = query
    return untrack(() => searchFor(workspace, text, nav.returned))
  })
  const results = $derived(search.tab === 'people' ? search.people : search.messages)
  const { page, problem, busy } = $derived(results)

  $effect(() => {
    const list = results
    if (query.trim()) untrack(() => void (list.page ?? list.more()))
  })

  /** Appends a filter to the query text, as if the user had typed it. */
  function add(filter: string) {
    typed = `${typed.trimEnd()} ${filter}`.trimStart()
    field?.focus()
  }

  const examples = $derived([
    'deplo*',
    'from:ann',
    'in:#general',
    'in:@bob',
    `on:${new Intl.RelativeTimeFormat(language.current, { numeric: 'auto' }).format(-1, 'day')}`,
    'has:link',
    'has::tada:',
    'is:thread',
  ])
  const hits = $derived(search.messages.items.filter((hit) => isVisible(hit, workspace)))
  const count = $derived(search.tab === 'people' ? search.people.items.length : hits.length)
</script>

<form
  role="search"
  onsubmit={(event) => {
    event.preventDefault()
    if (query && typed.trim() === query) search = searchFor(workspace, query, false)
    else nav.search(typed.trim())
  }}
>
  <div class="field">
    <SearchField {workspace} bind:field bind:value={typed} focus={!query} />
    <Button type="submit" kind="primary" icon={Glass} label={t.search} />
  </div>
  <SearchFilters query={typed} onadd={add} />
  {#if query}
    <div class="tabs">
      {#each searchTabs as tab (tab)}
        <Button kind="plain" small aria-pressed={search.tab === tab} onclick={() => (search.tab = tab)}>
          {s.searchTabs[tab]}
        </Button>
      {/each}
      <span role="status">{page ? s.results(count, !!page.next) : ''}</span>
      {#if search.tab !== 'people'}
        <select bind:value={search.sort} aria-label={t.order}>
          <option value="newest">{t.newest}</option>
          <option value="relevant">{t.relevant}</option>
        </select>
      {/if}
    </div>
  {/if}
</form>
{#key results}
  <ScrollArea {busy} name="{search.id} {search.tab} {search.sort}">
    {const found = $derived(search.tab === 'people' ? undefined : search.messages.page)}
    {#if problem}
      <Notice kind="bad">
        {problem.message}
        {#snippet actions()}
          {#if problem?.retryable}<Button small onclick={() => results.more()}>{t.tryAgain}</Button>{/if}
        {/snippet}
      </Notice>
    {/if}
    {#if found?.degraded}
      <Notice kind="warn">{t.searchDegraded(found.coveredFrom ? formatShort(found.coveredFrom) : '')}</Notice>
    {/if}
    {#if count > 0 || page?.next}
      {#if search.tab === 'people'}
        <VirtualList items={search.people.items} key={(user) => user.id} rowRem={3.5} partial={!!page?.next}>
          {#snippet row(user)}
            <button
              class="person bare"
              aria-haspopup="dialog"
              onclick={(event) => nav.showUser(user, event.currentTarget)}
            >
              <Avatar {user} presence />
              <bdi class="cut">{user.label}</bdi>
              <bdi class="about cut">{user.title || `@${user.name}`}</bdi>
            </button>
          {/snippet}
        </VirtualList>
      {:else}
        <VirtualList items={hits} key={(hit) => hit.message.key} rowRem={7} partial={!!page?.next}>
          {#snippet row(hit)}<Result entry={hit} body={hit.body} />{/snippet}
        </VirtualList>
      {/if}
      {#if page?.next}<Button {busy} onclick={() => results.more()}>{t.more}</Button>{/if}
    {:else if busy}
      <Progress label={t.searching} />
    {:else if page}
      <Empty icon={Glass} title={t.nothingFound}><p>{t.nothingFoundHint}</p></Empty>
    {:else if !problem}
      <Empty icon={Glass} title={t.searchMessages}>
        <p>{t.searchHint}</p>
        <p class="examples">
          {#each examples as example (example)}<code>{example}</code>{/each}
        </p>
      </Empty>
    {/if}
  </ScrollArea>
{/key}

<style>
  form {
    display: grid;
    flex: none;
    gap: var(--s2);
    padding: var(--s3) max(var(--s4), 50% - 28rem) 0;
  }

  .field {
    position: relative;
    display: flex;
    gap: var(--s2);
  }

  .tabs {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: var(--s1);
    padding-bottom: var(--s1);
    border-bottom: 1px solid var(--line);
  }

  .tabs > span {
    flex: 1;
    color: var(--quiet);
    font-size: var(--small);
    text-align: end;
    white-space: nowrap;
  }

  .person {
    display: flex;
    align-items: center;
    gap: var(--s3);
    width: 100%;
    padding: var(--s2);
  }

  .about {
    color: var(--quiet);
  }

  select {
    min-height: var(--control-small);
    border: 0;
    border-radius: var(--round);
    background: var(--page);
    color: var(--quiet);
    font-size: var(--small);
  }

  .examples {
    display: flex;
    flex-wrap: wrap;
    justify-content: center;
    gap: var(--s1);
    padding-top: var(--s3);
  }

  code {
    padding: 0 var(--s1);
    border-radius: var(--round);
    background: var(--hover);
  }
</style>
