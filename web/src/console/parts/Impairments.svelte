<script lang="ts">
  import Notice from '../../ui/Notice.svelte'
  import type { Workspace } from '../api/types'
  import { impairmentsOf } from '../model/availability'
  import { cluster } from '../model/health.svelte'
  import { i18n } from '../strings/i18n.svelte'
  import InlineCode from './InlineCode.svelte'
  import ServerText from './ServerText.svelte'

  /** Explains why a workspace is unserved, locked or slow. */
  let { w }: { w: Workspace } = $props()
  const { t, f } = $derived(i18n)
</script>

{#each impairmentsOf(w, cluster.report) as impairment (impairment.kind)}
  <Notice kind={impairment.kind === 'waiting' ? 'warn' : 'bad'}>
    {#if impairment.kind === 'unserved'}
      {t.availability.unserved} <ServerText text={impairment.reason} />
    {:else if impairment.kind === 'cellDown'}
      {t.availability.cellDown(w.cell ?? '')}
    {:else if impairment.kind === 'locked'}
      <InlineCode text={t.availability.locked(w.slug ?? '')} />
    {:else}
      {t.availability.waiting(f.wait(impairment.waitMs))}
    {/if}
  </Notice>
{/each}
