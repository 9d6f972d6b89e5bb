<script lang="ts">
  import Progress from '../../ui/Progress.svelte'
  import { remainderOf, undrainOf } from '../actions/drains'
  import type { Drain } from '../api/types'
  import { drains } from '../model/health.svelte'
  import { nameOf } from '../model/verdicts'
  import { i18n } from '../strings/i18n.svelte'
  import ActionButton from './ActionButton.svelte'
  import Badge from './Badge.svelte'
  import Evidence from './Evidence.svelte'

  /** Lists the operators' drains with their progress. An evacuation appears with its verdict instead. */
  const { t, f } = $derived(i18n)
  $effect(drains.watch)
  const planned = $derived((drains.value?.drains ?? []).filter((d) => d.kind !== 'evacuation'))
  const targetOf = (d: Drain) => [d.region, d.target].filter(Boolean).join('/')
</script>

{#if planned.length}
  <section aria-labelledby="drains">
    <h2 id="drains">{t.drain.title}</h2>
    {#each planned as d (`${d.kind} ${targetOf(d)}`)}
      {const title = $derived(`${nameOf(t.drain.kinds, d.kind)} ${targetOf(d)}`)}
      {const total = $derived(Math.max(1, d.workspaces ?? 0))}
      {const left = $derived(Math.min(total, Math.max(d.primaries ?? 0, d.standbys ?? 0)))}
      <article class="card" aria-label={title}>
        <header class="head">
          <h3>{title}</h3>
          <Badge text={nameOf(t.drain.phases, d.phase)} tone={d.phase === 'drained' ? 'warn' : 'busy'} />
          {#if d.stuck}<Badge text={t.drain.stuck} tone="bad" />{/if}
          {#if d.stoppedBy}<Badge text={t.batch.halted} tone="warn" />{/if}
          {#if drains.error}<Badge text={t.state.asOf(f.clock(drains.updatedAt))} tone="warn" />{/if}
          <div class="actions"><ActionButton action={undrainOf(d.kind, targetOf(d))} /></div>
        </header>
        {#if d.phase !== 'drained'}<Progress label={title} max={total} value={total - left} />{/if}
        {#if d.phase !== 'drained' || d.sockets}<p>{remainderOf(d, f.count)}</p>{/if}
        <Evidence label={t.drain.blockers} lines={d.blockers} />
        <Evidence label={t.drain.warnings} lines={d.warnings} />
        <p class="quiet long">
          {d.undoneUs
            ? t.drain.undone(d.actor ?? '', f.when(d.undoneUs))
            : t.batch.by(d.actor ?? '', f.when(d.beganUs))}{d.reason ? `: ${d.reason}` : ''}
        </p>
      </article>
    {/each}
  </section>
{/if}

<style>
  article {
    display: grid;
    gap: var(--s2);
  }
</style>
