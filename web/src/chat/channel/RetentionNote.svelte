<script lang="ts">
  import { untrack } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import type { Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { t } from '../t'

  interface Props {
    workspace: Workspace
    /** Empty for the workspace's period. */
    channelId: string
    /** Shows a button that changes the period. */
    editable?: boolean
  }

  let { workspace, channelId, editable = false }: Props = $props()
  const nav = getNavigation()

  const period = $derived(workspace.retention.get(channelId))

  // The note is omitted while the period is unknown, such as offline.
  $effect(() => {
    if (workspace.status === 'online') untrack(() => workspace.retention.load(channelId).catch(() => undefined))
  })
</script>

{#if period}
  <div>
    <p>{period.days > 0 ? t.retainedFor(period.days) : t.retainedForever}</p>
    {#if editable}
      <Button
        small
        aria-label={t.changeRetention}
        onclick={() => (nav.overlay = { kind: 'retention', channelId, period })}
      >
        {t.change}
      </Button>
    {/if}
  </div>
{/if}

<style>
  div {
    display: flex;
    align-items: center;
    justify-content: space-between;
    gap: var(--s3);
    color: var(--quiet);
    font-size: var(--small);
  }
</style>
