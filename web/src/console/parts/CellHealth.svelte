<script lang="ts">
  import type { Cell } from '../api/types'
  import { cluster } from '../model/health.svelte'
  import { cellBadge, cellVerdicts } from '../model/verdicts'
  import { i18n } from '../strings/i18n.svelte'
  import Badge from './Badge.svelte'
  import HealthVerdict from './HealthVerdict.svelte'
  import ServerText from './ServerText.svelte'

  /** A cell's health, its free disk space and the verdicts of the machines or processes that run it. */
  let { cell }: { cell: Cell } = $props()
  const { t, f } = $derived(i18n)
  const { report } = $derived(cluster)
  const health = $derived(report.health?.cells?.find((c) => c.id === cell.id))
</script>

<section class="card" aria-labelledby="health">
  <header class="head">
    <h2 id="health">{t.health.title}</h2>
    <Badge {...cellBadge(cell, report, t)} />
  </header>
  {#if health}
    {#if health.reason}<p class="wrong"><ServerText text={health.reason} /></p>{/if}
    <dl class="facts">
      <div>
        <dt>{t.health.unserved}</dt>
        <dd>{f.count(health.unserved)}</dd>
      </div>
      <div>
        <dt>{t.health.freeSpace}</dt>
        <dd>{health.freeBytes === undefined ? t.none : f.bytes(health.freeBytes)}</dd>
      </div>
    </dl>
  {/if}
  {#each cellVerdicts(report, cell.id) as verdict (verdict.name)}<HealthVerdict {verdict} />{/each}
</section>
