<script lang="ts">
  import { Zap } from 'lucide'
  import Menu from '../../ui/Menu.svelte'
  import type { Workspace } from '../model/types'
  import { findShortcuts } from './shortcuts'
  import { s } from './strings'

  /** The composer's menu of global shortcuts. */
  let { workspace }: { workspace: Workspace } = $props()
  const items = $derived(findShortcuts(workspace, ''))
</script>

{#if items.length > 0}<Menu icon={Zap} label={s.shortcuts} align="end" small {items} />{/if}
