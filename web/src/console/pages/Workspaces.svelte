<script lang="ts">
  import { ArrowDown, ArrowUp, Building } from 'lucide'
  import { untrack } from 'svelte'
  import Empty from '../../ui/Empty.svelte'
  import Field from '../../ui/Field.svelte'
  import Icon from '../../ui/Icon.svelte'
  import { createWorkspace } from '../actions/workspaces'
  import { type Fleet } from '../model/fleet.svelte'
  import { PagedList } from '../model/paged.svelte'
  import { workspaceBackups } from '../model/protection.svelte'
  import { route } from '../model/route.svelte'
  import { formatLag, hasDefaultStandby, standbyBadge, standbyStatus } from '../model/standby'
  import { i18n } from '../strings/i18n.svelte'
  import Backup from '../parts/Backup.svelte'
  import Badge from '../parts/Badge.svelte'
  import Choice from '../parts/Choice.svelte'
  import ActionButton from '../parts/ActionButton.svelte'
  import Paged from '../parts/Paged.svelte'
  import Scroll from '../parts/Scroll.svelte'
  import WorkspaceState from '../parts/WorkspaceState.svelte'

  /** The paginated workspace list. */
  let { f: all }: { f: Fleet } = $props()
  const { t, f } = $derived(i18n)
  const pageSize = 50
  const debounceMs = 250

  const search = $derived(route.query.get('search') ?? '')
  const cell = $derived(route.query.get('cell') ?? '')
  const homeRegion = $derived(route.query.get('region') ?? '')
  const orderBy = $derived(route.query.get('order') ?? '')

  const list = $derived.by(() => {
    const filter = { search, cell, homeRegion }
    return new PagedList(async (rpc, page) => {
      const r = await rpc('ListWorkspaces', { ...filter, orderBy: untrack(() => orderBy), page })
      return [r.workspaces, r.nextPageToken]
    }, pageSize)
  })
  const filtered = $derived(!!(search || cell || homeRegion))
  $effect(workspaceBackups.watch)

  let timer: ReturnType<typeof setTimeout>
  function onFilterInput(text: string) {
    clearTimeout(timer)
    timer = setTimeout(() => route.setQuery({ search: text }), debounceMs)
  }

  /** Sorts by a column, or reverses its order. A numeric column starts with its largest value. */
  function sortBy(field: string, numeric: boolean) {
    const [first, second] = numeric ? [`${field} desc`, field] : [field, `${field} desc`]
    route.setQuery({ order: orderBy === first ? second : first })
    void list.poller.refresh() // a new list would replace the table, and lose the focus
  }
</script>

{#snippet sortable(field: string, label: string, numeric = false)}
  {const order = $derived(orderBy === field ? 'ascending' : orderBy === `${field} desc` ? 'descending' : undefined)}
  <th scope="col" class={{ number: numeric }} aria-sort={order}>
    <button type="button" onclick={() => sortBy(field, numeric)}>
      {label}{#if order}<Icon icon={order === 'ascending' ? ArrowUp : ArrowDown} size={14} />{/if}
    </button>
  </th>
{/snippet}

<header class="head">
  <h1 tabindex="-1">{t.nav.workspaces}</h1>
  <div class="actions">
    {#if all.regions.length}<ActionButton
        main
        action={createWorkspace(all.regions.map((r) => r.id ?? ''))}
        done={list.poller.refresh}
      />{/if}
  </div>
</header>

<div class="filters" role="search">
  <Field
    label={t.workspace.search}
    type="search"
    spellcheck="false"
    value={search}
    oninput={(e) => onFilterInput(e.currentTarget.value)}
  />
  <Choice
    label={t.workspace.cell}
    value={cell}
    options={[['', t.workspace.any], ...all.cells.map((c): [string, string] => [c.id ?? '', c.id ?? ''])]}
    onchoose={(cell) => route.setQuery({ cell })}
  />
  <Choice
    label={t.workspace.region}
    value={homeRegion}
    options={[['', t.workspace.any], ...all.regions.map((r): [string, string] => [r.id ?? '', r.id ?? ''])]}
    onchoose={(region) => route.setQuery({ region })}
  />
</div>

<Paged {list}>
  {#snippet empty()}<Empty icon={Building} title={filtered ? t.workspace.noHit : t.workspace.none} />{/snippet}
  {#snippet children(rows)}
    <Scroll label={t.nav.workspaces} class="card">
      <table>
        <thead>
          <tr>
            {@render sortable('name', t.workspace.name)}
            <th scope="col">{t.workspace.state}</th>
            <th scope="col">{t.workspace.slug}</th>
            {@render sortable('cell', t.workspace.cell)}
            <th scope="col">{t.workspace.region}</th>
            <th scope="col">{t.standby.title}</th>
            <th scope="col">{t.backup.title}</th>
            {@render sortable('connections', t.workspace.online, true)}
            {@render sortable('deliveries_per_s', t.workspace.deliveries, true)}
            {@render sortable('created_us', t.workspace.created)}
          </tr>
        </thead>
        <tbody>
          <!-- A workspace whose load changes between two pages can be on both. -->
          {#each new Map(rows.map((w) => [w.id, w])) as [id, w] (id)}
            <tr>
              <th scope="row" class="long"><a href="/workspaces/{w.id}">{w.name || w.slug}</a></th>
              <td><WorkspaceState {w} /></td>
              <td>{w.slug}</td>
              <td><a href="/cells/{w.cell}">{w.cell}</a></td>
              <td>{w.homeRegion}</td>
              <td>
                <Badge {...standbyBadge(standbyStatus(w), t)} />
                {#if w.standby}
                  <a href="/cells/{w.standby.cell}">{w.standby.cell}</a>
                  {#if Number(w.standby.lagUs ?? 0)}<span class="quiet" title={t.standby.lag}>
                      {formatLag(w.standby.lagUs, t, f)}
                    </span>{/if}
                {/if}
                {#if hasDefaultStandby(w)}<div class="quiet">{t.standby.byDefault}</div>{/if}
                {#if Number(w.timeline ?? 0)}<div class="quiet">{t.standby.timeline} {f.count(w.timeline)}</div>{/if}
                {#if w.retainedCopies?.length}
                  <div class="quiet">{t.standby.retainedIn(w.retainedCopies.map((c) => c.cell).join(', '))}</div>
                {/if}
              </td>
              <td><Backup backup={workspaceBackups.error ? undefined : workspaceBackups.value?.[w.id ?? '']} /></td>
              <td class="number">{f.count(w.connections)}</td>
              <td class="number">{f.rate(w.deliveriesPerS)}</td>
              <td>{f.when(w.createdUs)}</td>
            </tr>
          {/each}
        </tbody>
      </table>
    </Scroll>
  {/snippet}
</Paged>

<style>
  th button {
    display: inline-flex;
    align-items: center;
    gap: var(--s1);
    min-height: var(--control);
    padding: 0;
    border: 0;
    background: none;
    color: inherit;
    font: inherit;
    text-decoration: underline dotted;
    text-underline-offset: 0.25em;
    cursor: pointer;
  }

  th[aria-sort],
  th button:hover {
    color: var(--text);
  }

  /* Narrower than in other tables, so that all columns fit on a laptop. */
  th.long {
    min-width: 9rem;
  }
</style>
