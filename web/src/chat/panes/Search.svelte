<script lang="ts">
  import { Search as Glass } from 'lucide'
  import { untrack } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import Empty from '../../ui/Empty.svelte'
  import Notice from '../../ui/Notice.svelte'
  import Progress from '../../ui/Progress.svelte'
  import { isVisible } from '../channels'
  import Result from '../feeds/Result.svelte'
  import { getNavigation } from '../navigation.svelte'
  import type { Problem, SearchHit, SearchPage, Workspace } from '../model/types'
  import { t } from '../t'
  import { formatShort } from '../time'
  import Pane from './Pane.svelte'
  import SearchField from './SearchField.svelte'
  import SearchFilters from './SearchFilters.svelte'

  let { workspace, query }: { workspace: Workspace; query: string } = $props()
  const nav = getNavigation()

  /** Changes only with the text, so that opening a result does not repeat the search. */
  const submitted = $derived(query)
  let typed = $derived(submitted)
  let sort = $state<'newest' | 'relevant'>('newest')
  let field = $state<HTMLInputElement>()

  let hits = $state.raw<readonly SearchHit[]>([])
  let page = $state.raw<SearchPage>()
  let problem = $state.raw<Problem>()
  let busy = $state(false)
  let requestId = 0

  async function runSearch(cursor?: string) {
    const thisRequest = ++requestId
    problem = undefined
    busy = true
    try {
      const found = await workspace.search(query, { cursor, sort })
      if (thisRequest !== requestId) return
      page = found
      hits = cursor ? [...hits, ...found.items] : found.items
    } catch (err) {
      if (thisRequest === requestId) problem = err as Problem
    } finally {
      if (thisRequest === requestId) busy = false
    }
  }

  $effect(() => {
    void sort
    hits = []
    page = problem = undefined
    busy = false
    requestId++
    if (submitted.trim()) untrack(() => void runSearch())
  })

  /** Appends a filter to the query text, as if the user had typed it. */
  function add(filter: string) {
    typed = `${typed.trimEnd()} ${filter}`.trimStart()
    field?.focus()
  }

  const examples = [
    'deplo*',
    'from:ann',
    'in:#general',
    'in:@bob',
    'on:yesterday',
    'has:link',
    'has::tada:',
    'is:thread',
  ]
  const visible = $derived(hits.filter((hit) => isVisible(hit, workspace)))
</script>

<Pane title={t.search}>
  <form
    role="search"
    onsubmit={(event) => {
      event.preventDefault()
      if (query && typed.trim() === query) void runSearch()
      else nav.search(typed.trim())
    }}
  >
    <div class="field">
      <SearchField {workspace} bind:field bind:value={typed} focus={!query} />
      <Button type="submit" kind="primary" icon={Glass} label={t.search} />
    </div>
    <SearchFilters query={typed} onadd={add} />
  </form>
  <div class="results" aria-busy={busy}>
    {#if problem}
      <Notice kind="bad">
        {problem.message}
        {#snippet actions()}
          {#if problem?.retryable}<Button small onclick={() => runSearch()}>{t.tryAgain}</Button>{/if}
        {/snippet}
      </Notice>
    {/if}
    {#if page?.degraded}
      <Notice kind="warn">{t.searchDegraded(page.coveredFrom ? formatShort(page.coveredFrom) : '')}</Notice>
    {/if}
    {#if visible.length > 0 || page?.next}
      <div class="sort">
        <select bind:value={sort} aria-label={t.order}>
          <option value="newest">{t.newest}</option>
          <option value="relevant">{t.relevant}</option>
        </select>
      </div>
      <ul>
        {#each visible as hit (hit.message.key)}<Result entry={hit} body={hit.body} />{/each}
      </ul>
      {#if page?.next}<div class="more">
          <Button {busy} onclick={() => runSearch(page?.next)}>{t.more}</Button>
        </div>{/if}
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
  </div>
</Pane>

<style>
  form {
    display: grid;
    flex: none;
    gap: var(--s2);
    padding: var(--s3) var(--s4);
  }

  .field {
    position: relative;
    display: flex;
    gap: var(--s2);
  }

  .results {
    flex: 1;
    min-height: 0;
    padding: 0 var(--s4) var(--s4);
    overflow: hidden auto;
  }

  .sort {
    display: flex;
    justify-content: flex-end;
    padding-bottom: var(--s2);
  }

  select {
    min-height: 1.75rem;
    border: 0;
    border-radius: var(--round);
    background: var(--page);
    color: var(--quiet);
    font-size: var(--small);
  }

  ul {
    margin: 0;
    padding: 0;
    list-style: none;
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

  .more {
    display: grid;
    justify-content: center;
    padding: var(--s4);
  }
</style>
