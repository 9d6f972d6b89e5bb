<script lang="ts">
  import { tick, untrack } from 'svelte'
  import Composer from '../messages/Composer.svelte'
  import MessageRow from '../messages/Message.svelte'
  import type { Message, Timeline, Workspace } from '../model/types'
  import { s } from '../sidebar/strings'

  interface Props {
    workspace: Workspace
    channelId: string
    /** The thread to reply in. Without it, the message goes to the channel. */
    rootId?: string
    label: string
    /** The messages above, which need no second row after they are sent. */
    shown: readonly Message[]
    /** Called when the user has sent a message from the field. */
    onpost: () => void
  }

  /** A field for replying without leaving a view. It loads its conversation only when it is used. */
  let { workspace, channelId, rootId, label, shown, onpost }: Props = $props()

  let timeline = $state.raw<Timeline>()
  let composer = $state<Composer>()
  let posted = $state.raw<readonly Message[]>([])
  const channel = $derived(workspace.channel(channelId))

  async function open() {
    timeline = rootId ? workspace.thread(channelId, rootId) : workspace.open(channelId)
    await tick()
    composer?.focus()
  }

  // The outbox has each message until it is acknowledged.
  $effect(() => {
    const own = workspace.unsent.filter((m) => m.channelId === channelId && m.threadRoot === (rootId ?? ''))
    if (own.every((m) => posted.includes(m))) return
    posted = [...new Set([...posted, ...own])]
    if (timeline) untrack(onpost)
  })
  const isListed = (m: Message) =>
    m.state === 'sent' ? !m.deleted && !shown.includes(m) : workspace.unsent.includes(m)
</script>

{#each posted.filter(isListed) as message (message.key)}<MessageRow {message} dated reachable />{/each}
{#if timeline}
  <div class="field">
    <Composer bind:this={composer} {workspace} {channelId} {timeline} {label} />
  </div>
{:else if rootId ? channel?.canReply : channel?.canPost}
  <button aria-label="{s.replyHere} {label}" onclick={open}>{s.replyHere}</button>
{/if}

<style>
  .field {
    position: relative;
    padding-top: var(--s2);
  }

  button {
    display: block;
    width: calc(100% - 2 * var(--s4));
    min-height: var(--control);
    margin: var(--s2) var(--s4) var(--s3);
    padding: 0 var(--s3);
    border: 1px solid var(--edge);
    border-radius: var(--round-large);
    background: var(--page);
    color: var(--quiet);
    text-align: start;
    cursor: text;
  }
</style>
