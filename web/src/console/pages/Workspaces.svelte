<script lang="ts">
  import { Building } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import Empty from '../../ui/Empty.svelte'
  import Field from '../../ui/Field.svelte'
  import Notice from '../../ui/Notice.svelte'
  import Progress from '../../ui/Progress.svelte'
  import { told } from '../../ui/toasts.svelte'
  import { createWorkspace } from '../actions/workspaces'
  import { call } from '../api/client'
  import type { Workspace } from '../api/types'
  import { type Fleet } from '../model/fleet.svelte'
  import { Live } from '../model/live.svelte'
  import { route } from '../model/route.svelte'
  import { words } from '../strings/words.svelte'
  import Badge from '../parts/Badge.svelte'
  import Choice from '../parts/Choice.svelte'
  import Do from '../parts/Do.svelte'
  import Scroll from '../parts/Scroll.svelte'

  /** The paginated workspace list. Only the first page is polled; later pages are loaded once. */
  let { f: all }: { f: Fleet } = $props()
  const { t, f } = $derived(words)
  const pageSize = 50
  const lookMs = 5000
  const typedMs = 250

  const search = $derived(route.query.get('search') ?? '')
  const cell = $derived(route.query.get('cell') ?? '')
  const homeRegion = $derived(route.query.get('region') ?? '')

  const first = $derived.by(() => {
    const wanted = { search, cell, homeRegion }
    return new Live((ask) => ask('ListWorkspaces', { ...wanted, page: { size: pageSize } }), lookMs)
  })
  let rest = $state.raw<Workspace[]>([])
  let next = $state<string>()
  let loading = $state(false)

  $effect(() => first.follow())
  $effect(() => {
    void first
    rest = []
    next = undefined
  })

  const rows = $derived([...(first.value?.workspaces ?? []), ...rest])
  const token = $derived(next ?? first.value?.nextPageToken ?? '')
  const filtered = $derived(!!(search || cell || homeRegion))

  async function more() {
    loading = true
    const of = first
    try {
      const r = await call('ListWorkspaces', { search, cell, homeRegion, page: { size: pageSize, token } })
      if (of !== first) return
      rest = [...rest, ...(r.workspaces ?? [])]
      next = r.nextPageToken ?? ''
    } finally {
      loading = false
    }
  }

  let timer: ReturnType<typeof setTimeout>
  function typed(text: string) {
    clearTimeout(timer)
    timer = setTimeout(() => route.ask({ search: text }), typedMs)
  }
  const stateOf = (w: Workspace) =>
    w.state === 'active'
      ? { text: t.workspace.active, tone: 'good' as const }
      : { text: w.state === 'deleting' ? t.workspace.deleting : t.workspace.creating, tone: 'busy' as const }
</script>

<header class="head">
  <h1 tabindex="-1">{t.nav.workspaces}</h1>
  <div class="actions">
    {#if all.regions.length}<Do
        main
        action={createWorkspace(all.regions.map((r) => r.id ?? ''))}
        done={first.refresh}
      />{/if}
  </div>
</header>

<div class="filters" role="search">
  <Field
    label={t.workspace.search}
    type="search"
    spellcheck="false"
    value={search}
    oninput={(e) => typed(e.currentTarget.value)}
  />
  <Choice
    label={t.workspace.cell}
    value={cell}
    options={[['', t.workspace.any], ...all.cells.map((c): [string, string] => [c.id ?? '', c.id ?? ''])]}
    onchoose={(cell) => route.ask({ cell })}
  />
  <Choice
    label={t.workspace.region}
    value={homeRegion}
    options={[['', t.workspace.any], ...all.regions.map((r): [string, string] => [r.id ?? '', r.id ?? ''])]}
    onchoose={(region) => route.ask({ region })}
  />
</div>

{#if first.trouble && !first.value}
  <Notice kind="bad">{first.trouble.message}</Notice>
{:else if !first.value}
  <Progress label={t.loading} />
{:else if !rows.length}
  <Empty icon={Building} title={filtered ? t.workspace.noHit : t.workspace.none} />
{:else}
  <Scroll label={t.nav.workspaces} class="card">
    <table>
      <thead>
        <tr>
          <th scope="col">{t.workspace.name}</th>
          <th scope="col">{t.workspace.slug}</th>
          <th scope="col">{t.workspace.cell}</th>
          <th scope="col">{t.workspace.region}</th>
          <th scope="col">{t.workspace.state}</th>
          <th scope="col" class="number">{t.workspace.online}</th>
          <th scope="col">{t.workspace.created}</th>
        </tr>
      </thead>
      <tbody>
        {#each rows as w (w.id)}
          {const is = $derived(stateOf(w))}
          <tr>
            <th scope="row" class="long"><a href="/workspaces/{w.id}">{w.name || w.slug}</a></th>
            <td>{w.slug}</td>
            <td><a href="/cells/{w.cell}">{w.cell}</a></td>
            <td>{w.homeRegion}</td>
            <td><Badge text={is.text} tone={is.tone} /></td>
            <td class="number">{f.count(w.connections)}</td>
            <td>{f.when(w.createdUs)}</td>
          </tr>
        {/each}
      </tbody>
    </table>
  </Scroll>
  {#if token}<div><Button busy={loading} onclick={() => told(more())}>{t.more}</Button></div>{/if}
{/if}
