<script lang="ts">
  import Progress from '../../ui/Progress.svelte'
  import { undrainOf } from '../actions/drains'
  import { failover } from '../actions/standby'
  import { cordon, deleteCell, drainCell, protectCell, updateCell } from '../actions/topology'
  import { listAll } from '../api/client'
  import type { CellHeat, SkippedMove, Workspace } from '../api/types'
  import { drainOf, trends, type Fleet } from '../model/fleet.svelte'
  import { formatLabels } from '../model/format'
  import { Poller } from '../model/poller.svelte'
  import { serverText } from '../model/server-text'
  import { i18n } from '../strings/i18n.svelte'
  import Badge from '../parts/Badge.svelte'
  import CellHealth from '../parts/CellHealth.svelte'
  import Chart from '../parts/Chart.svelte'
  import Batch from '../parts/Batch.svelte'
  import Actions from '../parts/Actions.svelte'
  import Partners from '../parts/Partners.svelte'
  import Scroll from '../parts/Scroll.svelte'
  import Usage from '../parts/Usage.svelte'

  /** The cell details page: health, utilization, load history and busiest workspaces. */
  let { f: all, id }: { f: Fleet; id: string } = $props()
  const { t, f } = $derived(i18n)
  const cell = $derived(all.cells.find((c) => c.id === id))
  const drain = $derived(cell && drainOf(all, cell))
  const actions = $derived(
    cell
      ? [
          ...(cell.drain
            ? [undrainOf(...cell.drain.split(' '))]
            : [
                drainCell(
                  id,
                  all.regions.map((r) => r.id ?? ''),
                ),
                cordon(cell),
              ]),
          ...(cell.partners?.some((p) => Number(p.standbysThere ?? 0)) ? [failover({ cell: id })] : []),
          updateCell(cell),
          protectCell(cell),
          deleteCell(cell),
        ]
      : [],
  )
  const hour = $derived(trends.value?.[id])
  const at = $derived((hour?.atUs ?? []).map((us) => Number(us) / 1e6))
  const busiestShown = 10
  const pollIntervalMs = 15_000
  $effect(trends.watch)

  const details = $derived.by(() => {
    const of = id
    return new Poller<{ heat: CellHeat[]; skipped: SkippedMove[]; busiest: Workspace[] }>(async (rpc) => {
      const [plan, list] = await Promise.all([
        rpc('PlanRebalance', {}),
        listAll(async (token) => {
          const r = await rpc('ListWorkspaces', { cell: of, page: { size: 1000, token } })
          return [r.workspaces, r.nextPageToken]
        }),
      ])
      const online = (w: Workspace) => Number(w.connections ?? 0)
      return {
        heat: plan.cells ?? [],
        skipped: (plan.skipped ?? []).filter((s) => s.cell === of),
        busiest: list
          .filter((w) => online(w) > 0)
          .sort((a, b) => online(b) - online(a))
          .slice(0, busiestShown),
      }
    }, pollIntervalMs)
  })
  $effect(() => details.watch())
  const regionLoad = $derived(
    (details.value?.heat ?? []).filter((h) => all.cells.some((c) => c.id === h.cell && c.region === cell?.region)),
  )

  const usage = $derived(
    cell
      ? [
          {
            what: t.cell.workspaces,
            now: Number(cell.workspaces ?? 0),
            usual: undefined,
            peak: undefined,
            limit: Number(cell.capacity?.workspaces ?? 0),
          },
          {
            what: t.cell.connections,
            now: cell.load && Number(cell.load.connections ?? 0),
            usual: cell.usual && Number(cell.usual.connections ?? 0),
            peak: cell.peak && Number(cell.peak.connections ?? 0),
            limit: Number(cell.capacity?.connections ?? 0),
          },
          {
            what: t.cell.posts,
            now: cell.load && (cell.load.postsPerS ?? 0),
            usual: cell.usual && (cell.usual.postsPerS ?? 0),
            peak: cell.peak && (cell.peak.postsPerS ?? 0),
            limit: cell.capacity?.postsPerS ?? 0,
          },
          {
            what: t.cell.searches,
            now: cell.load && (cell.load.searchesPerS ?? 0),
            usual: cell.usual && (cell.usual.searchesPerS ?? 0),
            peak: cell.peak && (cell.peak.searchesPerS ?? 0),
            limit: 0,
          },
        ]
      : [],
  )
  const formatUsage = (n: number | undefined) => (n === undefined ? t.none : f.rate(n))
</script>

{#if !cell}
  <h1 tabindex="-1">{t.cell.gone(id)}</h1>
  <p><a href="/">{t.nav.overview}</a></p>
{:else}
  <header class="head">
    <h1 tabindex="-1">{t.cell.title} {cell.id}</h1>
    <span class="quiet">{t.cell.of(cell.region ?? '')}</span>
    <Badge
      text={drain ? t.cell.draining : cell.state === 'cordoned' ? t.cell.cordoned : t.cell.active}
      tone={drain ? 'busy' : cell.state === 'cordoned' ? 'warn' : 'plain'}
    />
    {#if cell.protected}<Badge text={t.cell.protected} />{/if}
    <div class="actions"><Actions main of={id} {actions} /></div>
  </header>

  <CellHealth {cell} />

  {#if cell.storeFault}
    <section class="card" aria-labelledby="lost">
      <h2 id="lost">{t.cell.lostTitle}</h2>
      <p>{t.cell.lostReason(serverText(cell.storeFault, t))}</p>
      <p>{t.cell.lostRemedy} <code>parley cell remove-lost {cell.id}</code></p>
    </section>
  {/if}

  {#if drain}<Batch convoy={drain} />{/if}

  <section class="card" aria-labelledby="use">
    <h2 id="use">{t.cell.use}</h2>
    <Scroll label={t.cell.use}>
      <table>
        <thead>
          <tr>
            <th scope="col"><span class="unseen">{t.cell.use}</span></th>
            {#each [t.cell.now, t.cell.usual, t.cell.peak, t.cell.capacityColumn, t.cell.full] as head (head)}<th
                scope="col"
                class="number"
              >
                {head}
              </th>{/each}
          </tr>
        </thead>
        <tbody>
          {#each usage as u (u.what)}
            <tr>
              <th scope="row">{u.what}</th>
              <td class="number">{formatUsage(u.now)}</td>
              <td class="number">{formatUsage(u.usual)}</td>
              <td class="number">{formatUsage(u.peak)}</td>
              <td class="number">{u.limit ? f.setting.decimal(u.limit) : t.noLimit}</td>
              <td class="number">{u.limit && u.now !== undefined ? f.percent(u.now / u.limit) : t.none}</td>
            </tr>
          {/each}
        </tbody>
      </table>
    </Scroll>
    {#if Object.keys(cell.labels ?? {}).length}<p class="quiet">{t.cell.labels}: {formatLabels(cell.labels)}</p>{/if}
  </section>

  <Usage cell={id} skipped={details.value?.skipped ?? []} />

  <Partners {cell} />

  <section class="card" aria-labelledby="hour">
    <h2 id="hour">{t.cell.lastHour}</h2>
    {#if at.length}
      <div class="charts">
        <figure>
          <figcaption>{t.cell.connections}</figcaption>
          <Chart
            full
            {at}
            line={{
              label: t.cell.connections,
              values: hour?.connections ?? [],
              limit: Number(cell.capacity?.connections ?? 0),
            }}
          />
        </figure>
        <figure>
          <figcaption>{t.cell.posts}</figcaption>
          <Chart
            full
            {at}
            line={{ label: t.cell.posts, values: hour?.postsPerS ?? [], limit: cell.capacity?.postsPerS }}
          />
        </figure>
      </div>
    {:else}
      <p class="quiet">{t.cell.noHour}</p>
    {/if}
  </section>

  {#if regionLoad.length > 1}
    <section class="card" aria-labelledby="heat">
      <h2 id="heat">{t.cell.heat}</h2>
      <ul class="bars">
        {#each regionLoad as h (h.cell)}
          <li>
            <span>{h.cell}</span>
            <Progress
              label={h.cell ?? ''}
              max={Math.max(2, ...regionLoad.map((n) => n.before ?? 0))}
              value={h.before ?? 0}
            />
            <span class="number">{f.rate(h.before)}</span>
          </li>
        {/each}
      </ul>
    </section>
  {/if}

  <section class="card" aria-labelledby="busiest">
    <h2 id="busiest">{t.cell.busiest}</h2>
    {#if details.value?.busiest.length}
      <ul class="rows">
        {#each details.value.busiest as w (w.id)}
          <li>
            <a href="/workspaces/{w.id}">{w.name || w.slug}</a><span class="number">{f.count(w.connections)}</span>
          </li>
        {/each}
      </ul>
    {:else}
      <p class="quiet">{t.cell.noConnections}</p>
    {/if}
    <p><a href="/workspaces?cell={encodeURIComponent(id)}">{t.cell.all}</a></p>
  </section>
{/if}

<style>
  .charts {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(min(24rem, 100%), 1fr));
    gap: var(--s4);
  }

  figure {
    min-width: 0;
    margin: 0;
  }

  figcaption {
    color: var(--quiet);
    font-size: var(--small);
  }

  ul {
    display: grid;
    gap: var(--s2);
    margin: 0;
    padding: 0;
    list-style: none;
  }

  .bars li {
    display: grid;
    grid-template-columns: minmax(4rem, auto) 1fr 3rem;
    align-items: center;
    gap: var(--s3);
  }

  .rows li {
    display: flex;
    justify-content: space-between;
    gap: var(--s3);
  }
</style>
