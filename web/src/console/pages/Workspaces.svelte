<script lang="ts">
  import { Building } from 'lucide'
  import Empty from '../../ui/Empty.svelte'
  import Field from '../../ui/Field.svelte'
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

  const list = $derived.by(() => {
    const filter = { search, cell, homeRegion }
    return new PagedList(async (rpc, page) => {
      const r = await rpc('ListWorkspaces', { ...filter, page })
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
</script>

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
            <th scope="col">{t.workspace.name}</th>
            <th scope="col">{t.workspace.state}</th>
            <th scope="col">{t.workspace.slug}</th>
            <th scope="col">{t.workspace.cell}</th>
            <th scope="col">{t.workspace.region}</th>
            <th scope="col">{t.standby.title}</th>
            <th scope="col">{t.backup.title}</th>
            <th scope="col" class="number">{t.workspace.online}</th>
            <th scope="col">{t.workspace.created}</th>
          </tr>
        </thead>
        <tbody>
          {#each rows as w (w.id)}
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
              <td>{f.when(w.createdUs)}</td>
            </tr>
          {/each}
        </tbody>
      </table>
    </Scroll>
  {/snippet}
</Paged>

<style>
  /* Narrower than in other tables, so that all columns fit on a laptop. */
  th.long {
    min-width: 9rem;
  }
</style>
