<script lang="ts">
  import type { Workspace } from '../api/types'
  import { impairmentsOf } from '../model/availability'
  import { cluster } from '../model/health.svelte'
  import { i18n } from '../strings/i18n.svelte'
  import Badge from './Badge.svelte'

  /** The badges for a workspace's state. It is green only if a current health report finds nothing wrong with it. */
  let { w }: { w: Workspace } = $props()
  const { t } = $derived(i18n)
  const { report } = $derived(cluster)
</script>

{#each impairmentsOf(w, report) as { kind } (kind)}
  <Badge text={t.availability.marks[kind]} tone={kind === 'waiting' ? 'warn' : 'bad'} />
{:else}
  {#if w.state !== 'active'}
    <Badge text={w.state === 'deleting' ? t.workspace.deleting : t.workspace.creating} tone="busy" />
  {:else if report.missing}
    <Badge text={t.health.states.unknown} />
  {:else}
    <Badge text={t.workspace.active} tone={report.health ? 'good' : 'plain'} />
  {/if}
{/each}
