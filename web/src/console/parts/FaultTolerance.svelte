<script lang="ts">
  import type { FailureDomain, Node } from '../api/types'
  import { cluster, health, machines } from '../model/health.svelte'
  import { evacuationBadge, machineBadge } from '../model/verdicts'
  import { i18n } from '../strings/i18n.svelte'
  import Badge from './Badge.svelte'
  import Scroll from './Scroll.svelte'
  import ServerText from './ServerText.svelte'

  /** Says which single machine, zone or region can be lost, and lists the machines. */
  const { t, f } = $derived(i18n)
  const { hasMachines } = $derived(cluster)
  $effect(() => (hasMachines ? machines.watch() : undefined))

  // The health report has verified the cells, but it is older. If the list of machines is worse, that list counts.
  const losable = (r?: { machines?: FailureDomain[] }) => r?.machines?.filter((d) => d.canBeLost).length ?? 0
  const source = $derived.by(() => {
    if (!hasMachines || !machines.value) return health
    const verified = cluster.report.health
    const differs = verified?.nodes?.map((n) => n.health).join() !== machines.value.nodes?.map((n) => n.health).join()
    return differs || losable(machines.value.faultTolerance) < losable(verified?.faultTolerance) ? machines : health
  })
  const report = $derived(source.value?.faultTolerance)
  const nodes = $derived((machines.value ?? health.value)?.nodes ?? [])
  const regions = $derived(nodes.length && report?.regions?.length === 1 ? [] : (report?.regions ?? []))
  const zones = $derived(report?.zones ?? [])
  const zoneName = (d: FailureDomain) =>
    zones.every((z) => z.region === d.region) ? (d.name ?? '') : `${d.region}/${d.name}`
  const hasZones = $derived(nodes.some((n) => n.zone))
  const critical = $derived([
    ...(report?.machines ?? []).filter((d) => !d.canBeLost).map((d) => ({ ...d, title: t.machine.lost(d.name ?? '') })),
    ...zones.filter((d) => !d.canBeLost).map((d) => ({ ...d, title: t.machine.zoneLost(zoneName(d)) })),
    ...regions.filter((d) => !d.canBeLost).map((d) => ({ ...d, title: t.machine.regionLost(d.name ?? '') })),
  ])

  const roleOf = (n: Node) => (n.leader ? t.control.leader : n.voter ? t.machine.voter : t.control.noVote)
</script>

{#if report?.summary}
  <section class="card" aria-labelledby="fault-tolerance">
    <header class="head">
      <h2 id="fault-tolerance">{t.machine.faultTolerance}</h2>
      {#if source.error || (source === health && cluster.report.missing)}<Badge
          text={t.state.asOf(f.clock(source.updatedAt))}
          tone="warn"
        />{/if}
    </header>
    <p class="long"><ServerText text={report.summary} /></p>
    {#if critical.length}
      <dl>
        {#each critical as d (d.title)}
          <div class="long">
            <dt>{d.title}</dt>
            <dd><ServerText text={d.reasons?.join('; ')} /></dd>
          </div>
        {/each}
      </dl>
    {/if}
    {#if nodes.length}
      <Scroll label={t.machine.all}>
        <table aria-label={t.machine.all}>
          <thead>
            <tr>
              <th scope="col">{t.machine.title}</th>
              <th scope="col">{t.control.health}</th>
              <th scope="col">{t.machine.canBeLost}</th>
              <th scope="col">{t.machine.region}</th>
              {#if hasZones}<th scope="col">{t.machine.zone}</th>{/if}
              <th scope="col">{t.control.role}</th>
              <th scope="col" class="number">{t.cell.workspaces}</th>
              <th scope="col" class="number">{t.standby.count}</th>
              <th scope="col">{t.control.address}</th>
              <th scope="col">{t.machine.version}</th>
            </tr>
          </thead>
          <tbody>
            {#each nodes as n (n.name)}
              {const domain = $derived(report.machines?.find((d) => d.name === n.name))}
              <tr>
                <th scope="row">
                  {#if n.witness}{n.name}{:else}<a href="/cells/{n.name}">{n.name}</a>{/if}
                </th>
                <td>
                  <Badge {...machineBadge(n, cluster.report, t)} />
                  {#if n.evacuated}<Badge
                      {...evacuationBadge({ primaries: n.workspaces, standbys: n.standbys }, t)}
                    />{/if}
                  {#if n.drained}<Badge text={t.machine.drained} tone="warn" />{/if}
                </td>
                <td>
                  {#if !domain}{t.none}{:else if domain.canBeLost}<Badge text={t.machine.yes} tone="good" />{:else}
                    <Badge text={t.machine.no} tone="warn" />
                  {/if}
                </td>
                <td>{n.region}</td>
                {#if hasZones}<td>{n.zone || t.none}</td>{/if}
                <td>{roleOf(n)}{n.witness ? `, ${t.machine.witness}` : ''}</td>
                <td class="number">{n.witness ? t.none : f.count(n.workspaces)}</td>
                <td class="number">{n.witness ? t.none : f.count(n.standbys)}</td>
                <td>{n.address} <span class="quiet">{n.hostname}</span></td>
                <td>{n.build}</td>
              </tr>
            {/each}
          </tbody>
        </table>
      </Scroll>
      {#each nodes.filter((n) => n.settingsError) as n (n.name)}
        <p class="wrong">{t.machine.settingsError(n.name ?? '')} <ServerText text={n.settingsError} /></p>
      {/each}
    {/if}
  </section>
{/if}

<style>
  dl {
    display: grid;
    gap: var(--s2);
    margin: 0;
  }

  dt {
    color: var(--warn);
  }

  dd {
    margin: 0;
  }
</style>
