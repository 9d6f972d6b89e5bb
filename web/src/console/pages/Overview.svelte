<script lang="ts">
  import { Globe } from 'lucide'
  import Empty from '../../ui/Empty.svelte'
  import { drainZone, undrain } from '../actions/drains'
  import { failover } from '../actions/standby'
  import { createCell, createRegion, deleteRegion, drainRegion, updateRegion } from '../actions/topology'
  import type { Cell, EdgeHealth, Region } from '../api/types'
  import { drainOf, fleet, isReachable, trends, type Fleet } from '../model/fleet.svelte'
  import { cluster } from '../model/health.svelte'
  import { cellBackups } from '../model/protection.svelte'
  import { cellBadge, cellVerdicts, evacuationBadge } from '../model/verdicts'
  import { i18n } from '../strings/i18n.svelte'
  import Backup from '../parts/Backup.svelte'
  import Badge from '../parts/Badge.svelte'
  import Chart from '../parts/Chart.svelte'
  import Actions from '../parts/Actions.svelte'
  import Drains from '../parts/Drains.svelte'
  import FaultTolerance from '../parts/FaultTolerance.svelte'
  import Health from '../parts/Health.svelte'
  import Meter from '../parts/Meter.svelte'
  import MissingBackups from '../parts/MissingBackups.svelte'
  import Protection from '../parts/Protection.svelte'
  import RegionServices from '../parts/RegionServices.svelte'
  import Scroll from '../parts/Scroll.svelte'

  /** The overview page: the cluster's health, and all regions with their cells and edges. */
  let { f: all }: { f: Fleet } = $props()
  const { t, f } = $derived(i18n)
  const regions = $derived(all.regions.map((r) => r.id ?? ''))
  $effect(trends.watch)
  const { report } = $derived(cluster)

  const cellsOf = (r: Region) => all.cells.filter((c) => c.region === r.id)
  const others = (r: Region) => regions.filter((id) => id !== r.id)
  const actionsOf = (r: Region) => [
    createCell(regions, r.id),
    updateRegion(r),
    ...(cellsOf(r).length && others(r).length ? [drainRegion(r.id ?? '', others(r)), failover({ region: r.id })] : []),
    ...(zonesOf(r).length ? [drainZone(r.id ?? '', zonesOf(r))] : []),
    ...(isDrained(r) ? [undrain({ region: r.id })] : []),
    ...(cellsOf(r).length ? [] : [deleteRegion(r)]),
  ]
  const zonesOf = (r: Region) =>
    (report.health?.faultTolerance?.zones ?? []).filter((z) => z.region === r.id).map((z) => z.name ?? '')
  const isDrained = (r: Region) => cellsOf(r).length > 0 && cellsOf(r).every((c) => c.state === 'cordoned')

  /** Prefers the health report, which still lists an edge after it has failed. */
  const edgesOf = (r: Region, registered: EdgeHealth[] = []) =>
    report.health ? (report.health.edges ?? []).filter((e) => e.region === r.id) : registered

  function stateOf(c: Cell): { text: string; tone: 'plain' | 'warn' | 'busy' } {
    if (drainOf(all, c)) return { text: t.cell.draining, tone: 'busy' }
    return c.state === 'cordoned' ? { text: t.cell.cordoned, tone: 'warn' } : { text: t.cell.active, tone: 'plain' }
  }
</script>

<header class="head">
  <h1 tabindex="-1">{t.nav.overview}</h1>
  <div class="actions">
    <Actions
      shown={2}
      of={t.nav.overview}
      actions={[createRegion(), ...(regions.length ? [createCell(regions)] : [])]}
    />
  </div>
</header>

{#if !regions.length}<Empty icon={Globe} title={t.region.none} />{/if}

<Health />

<Drains />

<MissingBackups f={all} />

<FaultTolerance />

<Protection />

{#each all.regions as r (r.id)}
  {const regionStatus = $derived(all.regionStatuses.find((s) => s.region === r.id))}
  {const cells = $derived(cellsOf(r))}
  {const edges = $derived(edgesOf(r, regionStatus?.edges))}
  <section class="card" aria-labelledby="region-{r.id}">
    <header class="head">
      <h2 id="region-{r.id}">{r.id}</h2>
      {#if fleet.stale || fleet.error}
        <Badge text={t.health.states.unknown} />
      {:else if isReachable(regionStatus)}
        <Badge text={t.region.reachable} tone="good" />
      {:else}
        <Badge
          text={Number(regionStatus?.seenUs ?? 0)
            ? t.region.seenAt(f.when(regionStatus?.seenUs))
            : t.region.unreachable}
          tone="bad"
        />
      {/if}
      <span class="quiet">{t.region.cells(cells.length)}, {t.region.edges(edges.length)}</span>
      <div class="actions"><Actions shown={0} of={r.id ?? ''} actions={actionsOf(r)} /></div>
    </header>
    {#if cells.length}
      <Scroll label={r.id ?? ''}>
        <table>
          <thead>
            <tr>
              <th scope="col">{t.cell.title}</th>
              <th scope="col">{t.health.title}</th>
              <th scope="col">{t.cell.state}</th>
              <th scope="col">{t.backup.title}</th>
              <th scope="col" class="number">{t.cell.workspaces}</th>
              <th scope="col" class="number">{t.standby.count}</th>
              <th scope="col" class="number">{t.cell.connections}</th>
              <th scope="col" class="number">{t.cell.posts}</th>
              <th scope="col" class="number">{t.health.freeSpace}</th>
              <th scope="col" class="hour">{t.cell.lastHour}</th>
            </tr>
          </thead>
          <tbody>
            {#each cells as c (c.id)}
              {const badge = $derived(stateOf(c))}
              {const hour = $derived(trends.value?.[c.id ?? ''])}
              {const evacuation = $derived(cellVerdicts(report, c.id).find((v) => v.evacuation)?.evacuation)}
              {const free = $derived(report.health?.cells?.find((h) => h.id === c.id)?.freeBytes)}
              <tr>
                <th scope="row"><a href="/cells/{c.id}">{c.id}</a></th>
                <td>
                  <Badge {...cellBadge(c, report, t)} />
                  {#if evacuation}<Badge {...evacuationBadge(evacuation, t)} />{/if}
                </td>
                <td><Badge text={badge.text} tone={badge.tone} /></td>
                <td><Backup backup={cellBackups.error ? undefined : cellBackups.value?.[c.id ?? '']} /></td>
                <td class="number">
                  <Meter
                    now={Number(c.workspaces ?? 0)}
                    limit={Number(c.capacity?.workspaces ?? 0)}
                    text={f.count(c.workspaces)}
                    label="{c.id}: {t.cell.workspaces}"
                  />
                </td>
                <td class="number">{f.count(c.standbys)}</td>
                <td class="number">
                  <Meter
                    now={Number(c.load?.connections ?? 0)}
                    limit={Number(c.capacity?.connections ?? 0)}
                    text={c.load ? f.count(c.load.connections) : t.none}
                    label="{c.id}: {t.cell.connections}"
                  />
                </td>
                <td class="number">
                  <Meter
                    now={c.load?.postsPerS ?? 0}
                    limit={c.capacity?.postsPerS ?? 0}
                    text={c.load ? f.rate(c.load.postsPerS) : t.none}
                    label="{c.id}: {t.cell.posts}"
                  />
                </td>
                <td class="number">{free === undefined ? t.none : f.bytes(free)}</td>
                <td class="hour">
                  {#if hour?.atUs?.length}
                    <Chart
                      at={hour.atUs.map((us) => Number(us) / 1e6)}
                      line={{ label: `${c.id}: ${t.cell.connections}`, values: hour.connections ?? [] }}
                    />
                  {/if}
                </td>
              </tr>
            {/each}
          </tbody>
        </table>
      </Scroll>
    {:else}
      <p class="quiet">{t.region.noCells}</p>
    {/if}
    <RegionServices region={r} {edges} />
  </section>
{/each}

<style>
  .hour {
    width: 14rem;
    min-width: 8rem;
  }
</style>
