<script lang="ts">
  import { Inbox } from 'lucide'
  import Empty from '../../ui/Empty.svelte'
  import Progress from '../../ui/Progress.svelte'
  import { filtered, stable } from '../model/chunked.svelte'
  import type { Workspace } from '../model/types'
  import { listConversations } from '../sidebar/sections'
  import { s } from '../sidebar/strings'
  import { t } from '../t'
  import VirtualList from '../VirtualList.svelte'
  import ScrollArea from './ScrollArea.svelte'
  import UnreadConversation from './UnreadConversation.svelte'

  let { workspace }: { workspace: Workspace } = $props()

  const conversations = stable(() => listConversations(workspace))
  const unread = filtered(conversations, (c) => !c.muted && c.unread > 0)
</script>

<ScrollArea>
  {#if unread().length > 0}
    <VirtualList items={unread()} key={(channel) => channel.id} rowRem={16}>
      {#snippet row(channel)}<UnreadConversation {workspace} {channel} />{/snippet}
    </VirtualList>
  {:else if conversations().length === 0 && !workspace.channelsLoaded}
    <Progress label={t.loading} />
  {:else}
    <Empty icon={Inbox} title={s.noUnreads}><p>{s.noUnreadsHint}</p></Empty>
  {/if}
</ScrollArea>
