<script lang="ts">
  import type { CostByClass, SkippedMove, Usage } from '../api/types'
  import { errorText } from '../model/errors'
  import { Poller } from '../model/poller.svelte'
  import { serverText } from '../model/server-text'
  import { i18n } from '../strings/i18n.svelte'
  import Badge from './Badge.svelte'
  import Scroll from './Scroll.svelte'

  /** The workspaces with the highest cost in a cell, and why rebalancing leaves throttled ones there. */
  let { cell, skipped }: { cell: string; skipped: SkippedMove[] } = $props()
  const { t, f } = $derived(i18n)
  const rowsShown = 10
  const pollIntervalMs = 3000

  const poller = $derived.by(() => {
    const of = cell
    return new Poller((rpc) => rpc('GetCellUsage', { cell: of }), pollIntervalMs)
  })
  $effect(() => poller.watch())
  const report = $derived(poller.value)
  const totalCost = $derived(report?.total?.cost ?? 0)

  function topClass(cost: CostByClass = {}) {
    const [top] = (Object.keys(cost) as (keyof CostByClass)[]).sort((a, b) => (cost[b] ?? 0) - (cost[a] ?? 0))
    return top ? t.usage.classes[top] : t.none
  }
</script>

{#snippet figures(u: Usage = {})}
  <td class="number">{f.rate((u.cost ?? 0) * 1000)} ms</td>
  <td class="number">{totalCost ? f.percent((u.cost ?? 0) / totalCost) : t.none}</td>
  <td>{topClass(u.costByClass)}</td>
  <td class="number">{f.rate(u.requestsPerS)}</td>
  <td class="number">{f.bytes(u.bytesPerS)}</td>
  <td class="number">{f.rate(u.shedPerS)}</td>
  <td class="number">{f.rate(u.limitedPerS)}</td>
  <td class="number">
    {#if u.throttled}<Badge text={f.percent(u.throttled)} tone="warn" />{:else}{t.none}{/if}
  </td>
{/snippet}

<section class="card" aria-labelledby="usage">
  <h2 id="usage">{t.usage.title}</h2>
  {#if poller.error}
    <p class="quiet">{errorText(poller.error, t)}</p>
  {:else if !report}
    <p class="quiet">{t.loading}</p>
  {:else if !report.cores}
    <p class="quiet">{t.usage.noReport}</p>
  {:else if !report.workspaces?.length}
    <p class="quiet">{t.usage.noRequests}</p>
  {:else}
    <Scroll label={t.usage.title}>
      <table>
        <thead>
          <tr>
            <th scope="col">{t.workspace.title}</th>
            <th scope="col" class="number">{t.usage.cost}</th>
            <th scope="col" class="number">{t.usage.share}</th>
            <th scope="col">{t.usage.topClass}</th>
            {#each [t.usage.requests, t.usage.bytes, t.usage.shed, t.usage.limited, t.usage.throttled, t.workspace.weight] as head (head)}
              <th scope="col" class="number">{head}</th>
            {/each}
          </tr>
        </thead>
        <tbody>
          {#each report.workspaces.slice(0, rowsShown) as w (w.workspace)}
            <tr>
              <th scope="row"><a href="/workspaces/{w.workspace}">{w.slug}</a></th>
              {@render figures(w.usage)}
              <td class="number">{f.count(w.weight)}</td>
            </tr>
          {/each}
          <tr>
            <th scope="row">{t.usage.all}</th>
            {@render figures(report.total)}
            <td class="number">{t.none}</td>
          </tr>
        </tbody>
      </table>
    </Scroll>
    <p class="quiet">{t.usage.explanation(f.time(Number(report.ageUs ?? 0) / 1000))}</p>
  {/if}
  {#each skipped as s (s.workspace)}<p>{t.usage.skipped(s.slug ?? '', serverText(s.why ?? '', t))}</p>{/each}
</section>
