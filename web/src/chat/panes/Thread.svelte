<script lang="ts">
  import { Bell, BellRing, SquareArrowOutUpLeft } from 'lucide'
  import { untrack } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import { toastOnError } from '../../ui/toasts.svelte'
  import ReadOnly from '../channel/ReadOnly.svelte'
  import { channelLabel } from '../channels'
  import Composer from '../messages/Composer.svelte'
  import Message from '../messages/Message.svelte'
  import MessageList from '../messages/MessageList.svelte'
  import type { Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import Status from '../Status.svelte'
  import { t } from '../t'
  import Pane from './Pane.svelte'

  interface Props {
    workspace: Workspace
    channelId: string
    rootId: string
    replyId?: string
  }

  let { workspace, channelId, rootId, replyId }: Props = $props()
  const nav = getNavigation()

  // The parent recreates this component when the thread changes.
  // svelte-ignore state_referenced_locally
  const thread = workspace.thread(channelId, rootId)

  let list = $state<MessageList>()
  let composer = $state<Composer>()
  let target = $state.raw<{ messageId: string; visit: number; focus: boolean }>()
  let visit = 0
  let seeking = $state(false)

  /** Scrolls to a reply, loading it first if it is outside the window. */
  async function show(messageId: string) {
    seeking = true
    const landing = await workspace.jump(channelId, { messageId, threadRoot: rootId }).finally(() => (seeking = false))
    target = { messageId: landing.thread?.replyId ?? messageId, visit: ++visit, focus: nav.byKeyboard }
  }

  let resumes = nav.returned && !!thread.position
  $effect(() => {
    if (replyId && !resumes) untrack(() => toastOnError(show(replyId)))
    resumes = false
  })

  const { root, channel } = $derived(thread)
  const broadcastLabel = $derived(channel?.direct ? t.alsoSendDirect : t.alsoSendTo(channelLabel(channel)))
</script>

<Pane title={t.thread} about={channelLabel(channel)}>
  {#snippet actions()}
    <Button
      kind="plain"
      icon={SquareArrowOutUpLeft}
      label={t.showInConversation}
      onclick={() => nav.openChannel(channelId, rootId)}
    />
    {#if root && channel?.isMember}
      <Button
        kind="plain"
        icon={root.following ? BellRing : Bell}
        label={root.following ? t.unfollow : t.follow}
        onclick={() => toastOnError(root.follow(!root.following))}
      />
    {/if}
  {/snippet}
  {#if nav.phone}<Status {workspace} />{/if}
  <MessageList
    bind:this={list}
    timeline={thread}
    label={t.thread}
    firstUnread={thread.firstUnread}
    unread={root?.newReplies}
    {target}
    {seeking}
    inThread
    onleave={() => composer?.focus()}
  >
    {#snippet start()}
      {#if root}
        <div class="root"><Message message={root} inThread reachable /></div>
        {#if root.replyCount > 0}
          <p class="count"><span>{t.replies(root.replyCount)}</span></p>
        {/if}
      {/if}
    {/snippet}
  </MessageList>
  {#if channel?.canReply}
    <Composer
      bind:this={composer}
      {workspace}
      {channelId}
      timeline={thread}
      label={t.reply}
      broadcastLabel={channel.canPost ? broadcastLabel : undefined}
      onpost={() => toastOnError(list?.showEnd() ?? Promise.resolve())}
      onup={(edit) => (edit ? list?.editLast() : list?.focusLast())}
    />
  {:else if channel?.name}
    <ReadOnly {workspace} {channel} />
  {/if}
</Pane>

<style>
  .root {
    /* Leave room for the toolbar. */
    padding-top: calc(var(--control) - 1.125rem);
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
