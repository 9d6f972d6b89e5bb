<script lang="ts">
  import Notice from '../../ui/Notice.svelte'
  import type { Fleet } from '../model/fleet.svelte'
  import { cellBackups } from '../model/protection.svelte'
  import { i18n } from '../strings/i18n.svelte'
  import InlineCode from './InlineCode.svelte'

  /** Warns that cells make no backups. */
  let { f: all }: { f: Fleet } = $props()
  const { t } = $derived(i18n)
  $effect(cellBackups.watch)
  const off = $derived(all.cells.filter((c) => cellBackups.value?.[c.id ?? '']?.state === 'off').length)
</script>

{#if off}
  <Notice kind="warn">
    <strong>{off < all.cells.length ? t.backup.someOff(off, all.cells.length) : t.backup.allOff}</strong>
    {all.cells.length === 1 ? t.backup.singleCellRisk : t.backup.risk}
    <InlineCode text={t.backup.setUp} />
  </Notice>
{/if}
