<script lang="ts">
  import Notice from '../../ui/Notice.svelte'
  import { resumeEvacuation } from '../actions/evacuation'
  import { errorText } from '../model/errors'
  import { problemsOf } from '../model/findings'
  import { alertsOf, fleet, type Alert } from '../model/fleet.svelte'
  import { cluster, health } from '../model/health.svelte'
  import { route } from '../model/route.svelte'
  import { i18n } from '../strings/i18n.svelte'
  import ActionButton from './ActionButton.svelte'
  import Outage from './Outage.svelte'

  /** The notices at the top of every page. */
  const { t, f } = $derived(i18n)
  const all = $derived(fleet.value)
  const alerts = $derived(all && !fleet.stale && !fleet.error ? alertsOf(all) : [])
  // The overview lists the problems, and a missing leader has its own notice.
  const problems = $derived(route.parts.length && !fleet.stale ? problemsOf(cluster.report, t, f).length : 0)
  const pause = $derived(cluster.report.health?.evacuationPause)

  const alertText = (a: Alert) =>
    ({
      unseen: () => t.state.unreachableRegion(a.subject),
      trouble: () => t.state.error(a.count),
    })[a.kind]()
</script>

<div class="notices">
  <Outage />
  {#if fleet.error?.kind === 'unreachable'}
    <Notice kind="bad">
      {t.state.lost}
      {fleet.updatedAt ? t.state.asOf(f.exact(fleet.updatedAt * 1000)) : ''}
    </Notice>
  {:else if fleet.error}
    <Notice kind="bad">{errorText(fleet.error, t)}</Notice>
  {:else if fleet.stale}
    <Notice kind="bad">{t.state.noLeader(all?.node ?? '')}</Notice>
  {:else if all?.failedOver}
    <Notice kind="warn">{t.state.failover(all.node)}</Notice>
  {/if}
  {#if problems}<Notice kind="warn">{t.state.problems(problems)} <a href="/">{t.state.viewDetails}</a></Notice>{/if}
  {#if pause}
    <Notice kind="warn">
      {t.evacuation.paused(pause.actor ?? '', f.when(pause.sinceUs))}
      {#if pause.reason}{t.evacuation.reason} <bdi>{pause.reason}</bdi>{/if}
      {#snippet actions()}<ActionButton action={resumeEvacuation()} done={health.refresh} />{/snippet}
    </Notice>
  {/if}
  {#each alerts as a (a.kind + a.subject)}
    <Notice kind="warn">
      {alertText(a)}
      {#if a.to && a.to !== route.path}<a href={a.to}>{t.state.viewDetails}</a>{/if}
    </Notice>
  {/each}
</div>

<style>
  .notices {
    display: grid;
    gap: var(--s2);
  }

  .notices:not(:has(:global(*))) {
    display: none;
  }
</style>
