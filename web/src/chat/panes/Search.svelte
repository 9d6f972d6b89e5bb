<script lang="ts">
  import { Search as Glass } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import Empty from '../../ui/Empty.svelte'
  import Notice from '../../ui/Notice.svelte'
  import Progress from '../../ui/Progress.svelte'
  import Avatar from '../Avatar.svelte'
  import { getNavigation } from '../navigation.svelte'
  import Body from '../messages/Body.svelte'
  import type { SearchHit, SearchPage, Workspace } from '../model/types'
  import { t } from '../t'
  import { formatShort, formatFull } from '../time'
  import Pane from './Pane.svelte'

  let { workspace, query }: { workspace: Workspace; query: string } = $props()
  const nav = getNavigation()

  let typed = $derived(query)
  let sort = $state<'newest' | 'relevant'>('newest')
  let field = $state<HTMLInputElement>()

  let hits = $state.raw<readonly SearchHit[]>([])
  let page = $state.raw<SearchPage>()
  let problem = $state('')
  let busy = $state(false)
  let requestId = 0

  async function runSearch(cursor?: string) {
    const thisRequest = ++requestId
    problem = ''
    busy = true
    try {
      const found = await workspace.search(query, { cursor, sort })
      if (thisRequest !== requestId) return
      page = found
      hits = cursor ? [...hits, ...found.items] : found.items
    } catch (err) {
      if (thisRequest === requestId) problem = err instanceof Error ? err.message : String(err)
    } finally {
      if (thisRequest === requestId) busy = false
    }
  }

  $effect(() => {
    void sort
    hits = []
    page = undefined
    if (query.trim()) void runSearch()
  })

  /** Appends a filter to the query text, as if the user had typed it. */
  function add(filter: string) {
    typed = `${typed.trimEnd()} ${filter}`.trimStart()
    field?.focus()
  }

  const filters = $derived([
    { label: t.inThisChannel, filter: nav.channel ? `in:${nav.channel.name} ` : '' },
    { label: t.fromUser, filter: 'from:' },
    { label: t.fromMe, filter: 'from:me ' },
    { label: t.after, filter: 'after:' },
    { label: t.before, filter: 'before:' },
  ])
</script>

<Pane title={t.search}>
  <form
    role="search"
    onsubmit={(event) => {
      event.preventDefault()
      nav.search(typed.trim())
    }}
  >
    <div class="field">
      <input
        bind:this={field}
        bind:value={typed}
        type="search"
        dir="auto"
        placeholder={t.searchMessages}
        aria-label={t.searchMessages}
        {@attach (input) => {
          if (!query) input.focus()
        }}
      />
      <Button type="submit" kind="primary" icon={Glass} label={t.search} />
    </div>
    <div class="filters">
      {#each filters as { label, filter } (label)}
        {#if filter && !typed.includes(filter.trim())}<Button small onclick={() => add(filter)}>{label}</Button>{/if}
      {/each}
    </div>
  </form>
  <div class="results" aria-busy={busy}>
    {#if problem}
      <Notice kind="bad">
        {problem}
        {#snippet actions()}<Button small onclick={() => runSearch()}>{t.tryAgain}</Button>{/snippet}
      </Notice>
    {/if}
    {#if page?.degraded}
      <Notice kind="warn">{t.searchDegraded(page.coveredFrom ? formatShort(page.coveredFrom) : '')}</Notice>
    {/if}
    {#if hits.length > 0}
      <div class="sort">
        <select bind:value={sort} aria-label={t.order}>
          <option value="newest">{t.newest}</option>
          <option value="relevant">{t.relevant}</option>
        </select>
      </div>
      <ul>
        {#each hits as hit (hit.message.key)}
          <li>
            <!-- The whole result is clickable. The link supports keyboard use and opening in a new tab. -->
            <!-- svelte-ignore a11y_click_events_have_key_events, a11y_no_static_element_interactions -->
            <div
              class={['hit', { here: hit.message.id === nav.route.messageId }]}
              onclick={(event) => {
                if ((event.target as Element).closest('a:not(.way), button') || event.ctrlKey || event.metaKey) return
                event.preventDefault()
                nav.openMessage(hit.message)
              }}
            >
              <div class="about">
                <Avatar user={hit.message.author} size={22} />
                <bdi class="name cut">{hit.message.author.label}</bdi>
                <a class="way" href={nav.linkTo(hit.message)} title={formatFull(hit.message.time)}>
                  <span class="cut">#{hit.channel.name}</span>
                  <time datetime={new Date(hit.message.time).toISOString()}>{formatShort(hit.message.time)}</time>
                </a>
              </div>
              <div class="text"><Body body={hit.body} /></div>
            </div>
          </li>
        {/each}
      </ul>
      {#if page?.next}<div class="more">
          <Button {busy} onclick={() => runSearch(page?.next)}>{t.more}</Button>
        </div>{/if}
    {:else if busy}
      <Progress label={t.searching} />
    {:else if page}
      <Empty icon={Glass} title={t.nothingFound}><p>{t.nothingFoundHint}</p></Empty>
    {:else if !problem}
      <Empty icon={Glass} title={t.searchMessages}><p>{t.searchHint}</p></Empty>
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
    display: flex;
    gap: var(--s2);
  }

  input {
    flex: 1;
    min-width: 0;
    min-height: var(--control);
    padding: 0 var(--s3);
    border: 1px solid var(--edge);
    border-radius: var(--round);
    background: var(--page);
  }

  .filters {
    display: flex;
    flex-wrap: wrap;
    gap: var(--s1);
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
    margin: 0 calc(-1 * var(--s2));
    padding: 0;
    list-style: none;
  }

  li + li {
    border-top: 1px solid var(--line);
  }

  .hit {
    padding: var(--s3) var(--s2);
    border-radius: var(--round);
    cursor: pointer;
  }

  .hit:hover {
    background: var(--hover);
  }

  .here {
    background: var(--accent-soft);
  }

  .about {
    display: flex;
    align-items: center;
    gap: var(--s2);
    padding-bottom: var(--s1);
  }

  .name {
    font-weight: var(--strong);
  }

  .way {
    display: flex;
    flex: 1;
    gap: var(--s2);
    justify-content: space-between;
    min-width: 40%;
    color: var(--quiet);
    font-size: var(--small);
    text-decoration: none;
  }

  .way:hover {
    text-decoration: underline;
  }

  time {
    flex: none;
  }

  .text {
    max-height: 12rem;
    overflow: hidden;
  }

  .more {
    display: grid;
    justify-content: center;
    padding: var(--s4);
  }
</style>
