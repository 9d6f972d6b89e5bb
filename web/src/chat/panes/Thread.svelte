<script lang="ts">
  import { toastOnError } from '../../ui/toasts.svelte'
  import Composer from '../messages/Composer.svelte'
  import Message from '../messages/Message.svelte'
  import MessageList from '../messages/MessageList.svelte'
  import type { Workspace } from '../model/types'
  import { t } from '../t'
  import Pane from './Pane.svelte'

  interface Props {
    workspace: Workspace
    channelId: string
    rootId: string
    replyId?: string
  }

  let { workspace, channelId, rootId, replyId }: Props = $props()

  // The parent recreates this component when the thread changes.
  // svelte-ignore state_referenced_locally
  const thread = workspace.thread(channelId, rootId)

  let list = $state<MessageList>()
  let composer = $state<Composer>()
  let target = $state.raw<{ messageId: string; visit: number }>()
  let visit = 0

  /** Scrolls to a reply, loading it first if it is outside the window. */
  async function show(messageId: string) {
    const landing = await workspace.jump(channelId, { messageId, threadRoot: rootId })
    target = { messageId: landing.thread?.replyId ?? messageId, visit: ++visit }
  }

  $effect(() => {
    if (replyId) toastOnError(show(replyId))
  })
</script>

<Pane title={t.thread} about={thread.channel ? `#${thread.channel.name}` : ''}>
  <MessageList
    bind:this={list}
    timeline={thread}
    label={t.thread}
    firstUnread={thread.firstUnread}
    unread={thread.root?.newReplies}
    {target}
    inThread
    onleave={() => composer?.focus()}
  >
    {#snippet start()}
      {#if thread.root}
        <div class="root"><Message message={thread.root} inThread reachable /></div>
        {#if thread.root.replyCount > 0}
          <p class="count"><span>{t.replies(thread.root.replyCount)}</span></p>
        {/if}
      {/if}
    {/snippet}
  </MessageList>
  {#if thread.channel?.isMember}
    <Composer
      bind:this={composer}
      {workspace}
      {channelId}
      timeline={thread}
      label={t.reply}
      onpost={() => toastOnError(list?.toEnd() ?? Promise.resolve())}
      onup={() => list?.focusLast()}
    />
  {/if}
</Pane>

<style>
  .root {
    padding-top: var(--s2);
  }

  .count {
    display: flex;
    align-items: center;
    gap: var(--s3);
    padding: var(--s2) var(--s4) 0;
    color: var(--quiet);
    font-size: var(--small);
  }

  .count::after {
    flex: 1;
    height: 1px;
    background: var(--line);
    content: '';
  }
</style>
