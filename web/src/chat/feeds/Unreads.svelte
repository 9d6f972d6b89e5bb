<script lang="ts">
  import { Inbox } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import Empty from '../../ui/Empty.svelte'
  import type { Workspace } from '../model/types'
  import { listConversations } from '../sidebar/sections'
  import { s } from '../sidebar/strings'
  import { t } from '../t'
  import ScrollArea from './ScrollArea.svelte'
  import UnreadConversation from './UnreadConversation.svelte'

  let { workspace }: { workspace: Workspace } = $props()

  /** Each conversation on the page costs one request. */
  const pageSize = 10
  let limit = $state(pageSize)
  const unread = $derived(listConversations(workspace).filter((c) => !c.muted && c.unread > 0))
</script>

<ScrollArea>
  {#each unread.slice(0, limit) as channel (channel.id)}
    <UnreadConversation {workspace} {channel} />
  {:else}
    <Empty icon={Inbox} title={s.noUnreads}><p>{s.noUnreadsHint}</p></Empty>
  {/each}
  {#if unread.length > limit}<Button onclick={() => (limit += pageSize)}>{t.more}</Button>{/if}
</ScrollArea>
