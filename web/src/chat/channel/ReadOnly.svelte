<script lang="ts">
  import Button from '../../ui/Button.svelte'
  import { toastOnError } from '../../ui/toasts.svelte'
  import type { Channel, Workspace } from '../model/types'
  import { t } from '../t'

  /** Replaces the composer, and explains why the user cannot post. */
  let { workspace, channel }: { workspace: Workspace; channel: Channel } = $props()

  let busy = $state(false)

  function run(request: Promise<unknown>) {
    busy = true
    toastOnError(request.finally(() => (busy = false)))
  }
</script>

<div>
  {#if channel.archived}
    <p>{t.archivedNotice}</p>
    {#if channel.editable.includes('archived')}
      <Button {busy} onclick={() => run(workspace.updateChannel(channel.id, { archived: false }))}>
        {t.unarchive}
      </Button>
    {/if}
  {:else if channel.deactivated}
    <p>{t.deactivatedNotice(channel.name, channel.users.length)}</p>
  {:else if !channel.isMember && !channel.private && !workspace.me.guest}
    <p>{t.notMember}</p>
    <Button kind="primary" {busy} onclick={() => run(workspace.join(channel.id))}>{t.join}</Button>
  {:else}
    <p>{channel.announcement ? t.announcementHint : t.readOnly}</p>
  {/if}
</div>

<style>
  div {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    justify-content: center;
    gap: var(--s2) var(--s4);
    padding: var(--s4);
    border-top: 1px solid var(--line);
    background: var(--side);
    text-align: center;
  }
</style>
