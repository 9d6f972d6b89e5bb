<script lang="ts">
  import type { HealthVerdict } from '../api/types'
  import { evacuationBadge, healthBadge, nameOf } from '../model/verdicts'
  import { i18n } from '../strings/i18n.svelte'
  import Badge from './Badge.svelte'
  import Evidence from './Evidence.svelte'
  import ServerText from './ServerText.svelte'

  /** The verdict of a machine or process, with its evidence and its evacuation. */
  let { verdict: v }: { verdict: HealthVerdict } = $props()
  const { t, f } = $derived(i18n)
  const title = $derived(`${nameOf(t.health.kinds, v.kind)} ${v.name}`)
</script>

<article aria-label={title}>
  <header class="head">
    <h3>{title}</h3>
    <Badge {...healthBadge(v.state, v.cause, t)} />
    {#if v.evacuation}<Badge {...evacuationBadge(v.evacuation, t)} />{/if}
    {#if Number(v.sinceUs ?? 0)}<span class="quiet">{t.control.since(f.when(v.sinceUs))}</span>{/if}
    <a class="actions" href="/events?target={encodeURIComponent(v.name ?? '')}">{t.events.view}</a>
  </header>
  <Evidence label={t.health.evidence} lines={v.evidence} />
  {#if v.evacuation}
    {const e = $derived(v.evacuation)}
    <p>
      {t.evacuation.began(f.when(e.beganUs), nameOf(t.health.causes, e.cause))}
      {e.primaries || e.standbys ? t.evacuation.remaining(f.count(e.primaries), f.count(e.standbys)) : ''}
      {Number(e.returnsUs ?? 0) ? t.evacuation.returnsAt(f.when(e.returnsUs)) : t.evacuation.returnsLater}
      {e.recurrences ? t.evacuation.recurrences(f.count(e.recurrences)) : ''}
    </p>
    <Evidence label={t.evacuation.blockers} lines={e.blockers} />
  {:else if v.notEvacuated}
    <p class="long">
      <strong>{t.evacuation.notEvacuated}</strong>
      <ServerText text={v.notEvacuated} />
    </p>
  {/if}
</article>

<style>
  article {
    display: grid;
    gap: var(--s2);
    padding-top: var(--s3);
    border-top: 1px solid var(--line);
  }
</style>
