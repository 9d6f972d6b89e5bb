<script lang="ts">
  import { X } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import Notice from '../../ui/Notice.svelte'
  import { toast, toastOnError } from '../../ui/toasts.svelte'
  import type { ChannelNotice, ChannelNotices } from '../model/notice-types'
  import type { Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { c } from './strings'

  /** Shows the newest notice about the user's channels. Opening a channel dismisses the notice that they were added. */
  let { workspace, notices }: { workspace: Workspace; notices: ChannelNotices } = $props()
  const nav = getNavigation()

  const newest = $derived(notices.items[0])
  const dismiss = (...some: ChannelNotice[]) => toastOnError(notices.dismiss(some))

  function describe({ kind, by, channel_id, channel_name }: ChannelNotice): string {
    // A guest cannot look up a user who shares no channel with them.
    const author = workspace.user(by)
    const name = (kind !== 'removed' && workspace.channel(channel_id)?.name) || channel_name
    return c.notices[kind](author.label && !author.known ? c.someone : author.label || '…', name)
  }

  function view(notice: ChannelNotice) {
    dismiss(notice)
    nav.openChannel(notice.channel_id)
  }

  $effect(() => {
    const opened = notices.added(nav.channelId)
    if (!opened || !workspace.user(opened.by).label) return
    toast(describe(opened))
    dismiss(opened)
  })
</script>

<!-- The user may have dismissed a notice on another device. -->
<svelte:window onfocus={() => notices.invalidate()} />

{#if newest}
  <div>
    <Notice>
      {describe(newest)}
      {#if notices.items.length > 1}{c.moreNotices(notices.items.length - 1)}{/if}
      {#snippet actions()}
        {#if newest.kind !== 'removed'}<Button small onclick={() => view(newest)}>{c.view}</Button>{/if}
        {#if notices.items.length > 1}
          <Button small kind="plain" onclick={() => dismiss(...notices.items)}>{c.dismissAll}</Button>
        {/if}
        <Button small kind="plain" icon={X} label={c.dismiss} onclick={() => dismiss(newest)} />
      {/snippet}
    </Notice>
  </div>
{/if}

<style>
  div {
    padding: var(--s2) var(--s3) 0;
  }
</style>
