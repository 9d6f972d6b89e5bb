<script lang="ts">
  import type { CellBackup, WorkspaceBackup } from '../api/types'
  import { backupBadge } from '../model/standby'
  import { i18n } from '../strings/i18n.svelte'
  import Badge from './Badge.svelte'

  /** The state and age of a cell's or workspace's backup. */
  let { backup }: { backup: CellBackup | WorkspaceBackup | undefined } = $props()
  const { t, f } = $derived(i18n)
</script>

{#if backup}<Badge {...backupBadge(backup, t, f)} />{:else}{t.none}{/if}
