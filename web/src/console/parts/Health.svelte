<script lang="ts">
  import { pauseEvacuation } from '../actions/evacuation'
  import { problemsOf, warningsOf } from '../model/findings'
  import { cluster, health } from '../model/health.svelte'
  import { needsAttention } from '../model/verdicts'
  import { i18n } from '../strings/i18n.svelte'
  import ActionButton from './ActionButton.svelte'
  import Badge from './Badge.svelte'
  import Findings from './Findings.svelte'
  import HealthVerdict from './HealthVerdict.svelte'

  /** The overall verdict and the findings of `parley status`, and the machines and processes that need attention. */
  const { t, f } = $derived(i18n)
  const { report } = $derived(cluster)
  const problems = $derived(problemsOf(report, t, f))
</script>

<section class="card" aria-labelledby="health">
  <header class="head">
    <h2 id="health">{t.health.title}</h2>
    {#if problems.length}
      <Badge text={t.health.unhealthy} tone="bad" />
    {:else if report.health}
      <Badge text={t.health.states.healthy} tone="good" />
    {:else}
      <Badge text={report.missing ? t.health.states.unknown : t.loading} />
    {/if}
    {#if report.health}
      <span class="quiet">{t.state.asOf(f.clock(health.updatedAt))}</span>
      {#if !report.health.evacuationPause}
        <div class="actions"><ActionButton action={pauseEvacuation()} done={health.refresh} /></div>
      {/if}
    {/if}
  </header>
  <Findings title={t.findings.problems} kind="bad" findings={problems} />
  <Findings title={t.findings.warnings} kind="warn" findings={warningsOf(report)} />
  {#each report.health?.verdicts?.filter(needsAttention) ?? [] as verdict (`${verdict.kind} ${verdict.name}`)}
    <HealthVerdict {verdict} />
  {/each}
</section>
