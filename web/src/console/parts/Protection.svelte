<script lang="ts">
  import { cluster, health } from '../model/health.svelte'
  import { standbyBadge } from '../model/standby'
  import { i18n } from '../strings/i18n.svelte'
  import Badge from './Badge.svelte'

  /** Shows which workspaces would not survive the loss of their cell. */
  const { t, f } = $derived(i18n)
  const listed = 5
  const protection = $derived(health.value?.protection ?? {})
  const unprotectedCount = $derived((protection.notReady ?? 0) + (protection.withoutStandby ?? 0))
  const unprotected = $derived((protection.unprotected ?? []).slice(0, listed))
</script>

{#if protection.ready || unprotectedCount}
  <section class="card" aria-labelledby="protection">
    <header class="head">
      <h2 id="protection">{t.standby.protection}</h2>
      <span class="quiet">
        {t.standby.summary(f.count(protection.ready), f.count(protection.notReady), f.count(protection.withoutStandby))}
      </span>
      {#if cluster.report.missing}<Badge text={t.state.asOf(f.clock(health.updatedAt))} tone="warn" />{/if}
    </header>
    {#if unprotected.length}
      <h3 id="unprotected">{t.standby.unprotected}</h3>
      <ul aria-labelledby="unprotected">
        {#each unprotected as w (w.id)}
          <li class="long">
            <a href="/workspaces/{w.id}">{w.slug}</a>
            <Badge {...standbyBadge(w.seeding ? 'seeding' : w.status, t)} />
          </li>
        {/each}
        {#if unprotectedCount > listed}
          <li><a href="/workspaces">{t.change.andMore(f.count(unprotectedCount - listed))}</a></li>
        {/if}
      </ul>
    {/if}
  </section>
{/if}

<style>
  ul {
    display: flex;
    flex-wrap: wrap;
    gap: var(--s2) var(--s6);
    margin: 0;
    padding: 0;
    list-style: none;
  }
</style>
