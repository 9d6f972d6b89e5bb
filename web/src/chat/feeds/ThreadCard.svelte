<script lang="ts">
  import { Check } from 'lucide'
  import { untrack, type Snippet } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import { channelLabel } from '../channels'
  import MessageRow from '../messages/Message.svelte'
  import type { Entry, Message, Workspace } from '../model/types'
  import { getNavigation, inPage } from '../navigation.svelte'
  import { s } from '../sidebar/strings'
  import { t } from '../t'
  import InlineReply from './InlineReply.svelte'
  import { onCardClick } from './open'

  interface Props {
    workspace: Workspace
    entry: Entry
    unread: boolean
    /** The latest replies. If set, the card opens the message's thread instead of its channel. */
    replies?: readonly Message[]
    /** A button that acts on the card. */
    children?: Snippet
  }

  /** A message in Threads or Mentions, with its actions and a field for a reply. */
  let { workspace, entry, unread, replies, children }: Props = $props()
  const nav = getNavigation()
  const { message, channel } = $derived(entry)

  const place = $derived(channel.direct ? t.directWith(channel.name) : channelLabel(channel))
  const current = $derived(nav.pane?.kind === 'thread' && message.id === (nav.pane.replyId ?? nav.pane.rootId))
  const earlier = $derived(replies ? message.replyCount - replies.length : 0)

  const open = () => (replies ? nav.openThread(message.channelId, message.id) : nav.openMessage(message))

  const newest = $derived(replies ? replies.at(-1) : message)

  function markRead() {
    if (unread) newest?.markRead()
  }

  // Adding a reaction answers the card, as a reply does.
  let ownReactions = new Map<Message, number>()
  $effect(() => {
    const before = ownReactions
    ownReactions = new Map([message, ...(replies ?? [])].map((m) => [m, m.reactions.filter((r) => r.mine).length]))
    if ([...ownReactions].some(([m, count]) => count > (before.get(m) ?? count))) untrack(markRead)
  })
</script>

<!-- The whole card is clickable. The link supports keyboard use and opening in a new tab. -->
<!-- svelte-ignore a11y_click_events_have_key_events, a11y_no_static_element_interactions -->
<div class={['card', { current, unread }]} onclick={onCardClick(open)}>
  <div class="context">
    <a class="cut" href={nav.linkTo(message)} onclick={inPage(open)}>
      {message.threadRoot ? t.threadIn(place) : place}
    </a>
    {#if unread}<b>{replies ? t.newReplies(message.newReplies) : t.new}</b>{/if}
    {#if unread && newest}
      <Button kind="plain" small icon={Check} label={s.markRead} onclick={markRead} />
    {/if}
    {@render children?.()}
  </div>
  <MessageRow {message} dated reachable expanded={!!replies} />
  {#if earlier > 0}<div class="earlier">
      <Button kind="plain" small onclick={open}>{s.earlierReplies(earlier)}</Button>
    </div>{/if}
  {#each replies ?? [] as reply (reply.id)}<MessageRow message={reply} dated reachable />{/each}
  <InlineReply
    {workspace}
    channelId={message.channelId}
    rootId={message.broadcastOf?.rootId ?? (message.threadRoot || message.id)}
    label={s.replyTo(t.threadIn(place))}
    shown={replies ?? []}
    onpost={markRead}
  />
</div>

<style>
  .card {
    margin-bottom: var(--s3);
    border: 1px solid var(--line);
    border-radius: var(--round-large);
  }

  .unread,
  .current {
    border-color: var(--accent);
  }

  .current {
    box-shadow: 0 0 0 1px var(--accent);
  }

  .context {
    display: flex;
    align-items: center;
    gap: var(--s2);
    min-height: calc(var(--control) + var(--s2));
    padding-inline: var(--s4) var(--s2);
    font-size: var(--small);
  }

  a {
    align-content: center;
    min-height: var(--touch-target);
    margin-inline-end: auto;
    color: var(--quiet);
  }

  a:not(:hover) {
    text-decoration: none;
  }

  b {
    flex: none;
    padding-inline-end: var(--s2);
    color: var(--accent);
  }

  .earlier {
    padding-inline-start: var(--s3);
  }
</style>
