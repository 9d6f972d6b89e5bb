<script lang="ts">
  import { Archive, ArchiveRestore, Bell, BellOff, Link, Lock, LogOut, Settings, Star, StarOff, X } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import { toastOnError } from '../../ui/toasts.svelte'
  import { leaveChannel } from '../channels'
  import type { Channel, Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { sectionOf } from '../sidebar/sections'
  import { t } from '../t'

  let { workspace, channel }: { workspace: Workspace; channel: Channel } = $props()
  const nav = getNavigation()

  const starred = $derived(sectionOf(workspace, channel.id)?.id === 'starred')

  function archive({ id, name }: Channel) {
    const run = () => workspace.updateChannel(id, { archived: true })
    nav.confirm({ title: t.archiveChannel, text: t.confirmArchive(name), action: t.archive, run })
  }

  async function makePrivate() {
    const conversion = await import('../channel/make-private')
    // An admin who is not a member loses access.
    conversion.makePrivate(nav, workspace, channel, () => channel.isMember || nav.openAdmin('channels'))
  }
</script>

<div>
  {#if channel.isMember}
    <Button icon={starred ? StarOff : Star} onclick={() => toastOnError(workspace.sections.star(channel.id, !starred))}>
      {starred ? t.unstar : t.star}
    </Button>
    <Button
      icon={channel.muted ? Bell : BellOff}
      onclick={() => toastOnError(workspace.mute(channel.id, !channel.muted))}
    >
      {channel.muted ? t.unmute : t.mute}
    </Button>
  {/if}
  {#if !channel.archived && channel.editable.some((setting) => setting !== 'archived')}
    <Button icon={Settings} onclick={() => (nav.dialog = 'settings')}>{t.settings}</Button>
  {/if}
  {#if channel.isMember && channel.editable.includes('topic')}
    <Button icon={Link} onclick={() => (nav.overlay = { kind: 'bookmark', channel })}>{t.addBookmark}</Button>
  {/if}
  {#if channel.editable.includes('default') && !channel.default}
    <Button icon={Lock} onclick={() => toastOnError(makePrivate())}>{t.makePrivate}</Button>
  {/if}
  {#if channel.editable.includes('archived')}
    {#if channel.archived}
      <Button
        icon={ArchiveRestore}
        onclick={() => toastOnError(workspace.updateChannel(channel.id, { archived: false }))}
      >
        {t.unarchive}
      </Button>
    {:else}
      <Button icon={Archive} onclick={() => archive(channel)}>{t.archive}</Button>
    {/if}
  {/if}
  {#if channel.direct}
    <Button icon={X} onclick={() => toastOnError(nav.closeDirect(channel.id))}>{t.closeConversation}</Button>
  {:else if channel.isMember}
    <Button icon={LogOut} onclick={() => leaveChannel(nav, workspace, channel)}>{t.leave}</Button>
  {/if}
</div>

<style>
  div {
    display: flex;
    flex-wrap: wrap;
    gap: var(--s2);
  }

  div > :global(button.button) {
    flex: 1 0 40%;
    white-space: nowrap;
  }
</style>
