<script lang="ts">
  import { Archive, Bell, UserMinus, UserPlus, X } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import Empty from '../../ui/Empty.svelte'
  import Icon from '../../ui/Icon.svelte'
  import { toastOnError } from '../../ui/toasts.svelte'
  import { c } from '../channel/strings'
  import type { ChannelNotice } from '../model/notice-types'
  import type { Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import ScrollArea from './ScrollArea.svelte'

  /** Lists who added the user to a channel, removed them from one, or archived one. */
  let { workspace }: { workspace: Workspace } = $props()
  const nav = getNavigation()

  const icons = { added: UserPlus, removed: UserMinus, archived: Archive }
  const items = $derived(workspace.channelNotices?.items ?? [])

  function dismiss(notices: readonly ChannelNotice[]) {
    if (workspace.channelNotices) toastOnError(workspace.channelNotices.dismiss(notices))
  }

  function describe({ kind, by, channel_id, channel_name }: ChannelNotice): string {
    // A guest cannot look up a user who shares no channel with them.
    const author = workspace.user(by)
    const name = (kind !== 'removed' && workspace.channel(channel_id)?.name) || channel_name
    return c.notices[kind](author.label && !author.known ? c.someone : author.label || '…', name)
  }

  function view(notice: ChannelNotice) {
    dismiss([notice])
    nav.openChannel(notice.channel_id)
  }
</script>

<ScrollArea>
  <ul>
    {#each items as notice (notice.id)}
      <li>
        <Icon icon={icons[notice.kind]} />
        <p>{describe(notice)}</p>
        {#if notice.kind !== 'removed'}<Button small onclick={() => view(notice)}>{c.view}</Button>{/if}
        <Button small kind="plain" icon={X} label={c.dismiss} onclick={() => dismiss([notice])} />
      </li>
    {/each}
  </ul>
  {#if items.length > 1}
    <div><Button kind="plain" onclick={() => dismiss(items)}>{c.dismissAll}</Button></div>
  {:else if items.length === 0}
    <Empty icon={Bell} title={c.noNotices} />
  {/if}
</ScrollArea>

<style>
  ul {
    margin: 0;
    padding: 0;
  }

  li {
    display: flex;
    align-items: center;
    gap: var(--s3);
    padding: var(--s3) 0;
    border-bottom: 1px solid var(--line);
    color: var(--quiet);
  }

  p {
    flex: 1;
    color: var(--text);
    overflow-wrap: anywhere;
  }

  div {
    text-align: end;
  }
</style>
