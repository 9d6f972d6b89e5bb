<script lang="ts">
  import Notice from '../../ui/Notice.svelte'
  import { downCellsOf } from '../model/availability'
  import { cluster } from '../model/health.svelte'
  import { route } from '../model/route.svelte'
  import { i18n } from '../strings/i18n.svelte'

  /** A notice of the workspaces that are unserved or locked, or whose users wait. */
  const { t, f } = $derived(i18n)
  const namesShown = 5
  /** The health report names at most this many waiting workspaces. */
  const waitingLimit = 100
  const { report } = $derived(cluster)
  const { unserved = [], unservedCount = 0, waiting = [], locked = [] } = $derived(report.health ?? {})
  const downCells = $derived(downCellsOf(report))
  const lockDetails = $derived(locked.length === 1 ? `/workspaces/${locked[0]}` : '/')
</script>

{#snippet names(workspaces: { id?: string; slug?: string }[], count: number)}
  {#each workspaces.slice(0, namesShown) as w, i (w.id)}{i ? ', ' : ''}<a href="/workspaces/{w.id}">
      {w.slug || w.id}
    </a>{/each}
  {count > namesShown ? t.change.andMore(f.count(count - namesShown)) : ''}
{/snippet}

{#if unservedCount || waiting.length || locked.length || downCells.length}
  <Notice kind="bad">
    <strong>{t.outage.title}</strong>
    {#if unservedCount}<p>{t.outage.unserved(unservedCount)} {@render names(unserved, unservedCount)}</p>{/if}
    {#each downCells as c (c.id)}
      <p>
        {t.outage.cellDown(c.id ?? '', Number(c.workspaces))}
        <a href="/workspaces?cell={encodeURIComponent(c.id ?? '')}">{t.outage.viewWorkspaces}</a>
      </p>
    {/each}
    {#if waiting.length}
      <p>
        {t.outage.waiting(
          waiting.length,
          waiting.length >= waitingLimit,
          f.wait(Number(waiting[0]?.waitUs ?? 0) / 1000),
        )}
        {@render names(waiting, waiting.length)}
      </p>
    {/if}
    {#if locked.length}
      <p>
        {t.outage.locked(locked.length)}
        {#if route.path !== lockDetails}<a href={lockDetails}>{t.state.viewDetails}</a>{/if}
      </p>
    {/if}
  </Notice>
{/if}
