<script lang="ts">
  import type { Snippet } from 'svelte'
  import Avatar from '../Avatar.svelte'
  import { channelLabel } from '../channels'
  import MessageFiles from '../files/MessageFiles.svelte'
  import Body from '../messages/Body.svelte'
  import Replies from '../messages/Replies.svelte'
  import type { Block, Entry } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { t } from '../t'
  import { formatFull, formatShort } from '../time'

  interface Props {
    entry: Entry
    /** Replaces the message's body, to highlight search matches. */
    body?: readonly Block[]
    /** A button that acts on the entry. */
    children?: Snippet
    /** Content below the message. */
    footer?: Snippet
  }

  /** A message in a feed or in search results. It links to the message in its conversation. */
  let { entry, body, children, footer }: Props = $props()
  const nav = getNavigation()
  const { message, channel } = $derived(entry)

  const place = $derived(channel.direct ? t.directWith(channel.name) : channelLabel(channel))
  const current = $derived(
    message.id === (nav.pane?.kind === 'thread' ? (nav.pane.replyId ?? nav.pane.rootId) : nav.route.messageId),
  )

  function open(event: MouseEvent) {
    if ((event.target as Element).closest('a:not(.place), button') || event.ctrlKey || event.metaKey) return
    event.preventDefault()
    nav.openMessage(message)
  }
</script>

<!-- The whole result is clickable. The link supports keyboard use and opening in a new tab. -->
<!-- svelte-ignore a11y_click_events_have_key_events, a11y_no_static_element_interactions -->
<div class={['hit', { current }]} onclick={open}>
  <div class="context">
    <a class="place cut" href={nav.linkTo(message)}>{message.threadRoot ? t.threadIn(place) : place}</a>
    {@render children?.()}
  </div>
  <Avatar user={message.author} />
  <div>
    <div class="author">
      <bdi class="cut">{message.author.label}</bdi>
      <time datetime={new Date(message.time).toISOString()} title={formatFull(message.time)}>
        {formatShort(message.time)}
      </time>
    </div>
    <div class="text">
      {#if message.deleted}<i>{t.deletedMessage}</i>{:else}<Body
          body={body ?? message.body}
          edited={message.edited}
        />{/if}
    </div>
    {#if message.files.length > 0}<MessageFiles {message} compact />{/if}
    {#if message.replyCount > 0}<Replies {message} />{/if}
    {@render footer?.()}
  </div>
</div>

<style>
  .hit {
    display: grid;
    grid-template-columns: auto minmax(0, 1fr);
    gap: var(--s1) var(--s3);
    margin-bottom: var(--s2);
    padding: var(--s2) var(--s3) var(--s3);
    border: 1px solid var(--line);
    border-radius: var(--round-large);
    cursor: pointer;
  }

  .hit:hover {
    background: var(--hover);
  }

  .hit.current {
    background: var(--accent-soft);
  }

  .context {
    display: flex;
    grid-column: 1 / -1;
    align-items: center;
    justify-content: space-between;
    gap: var(--s2);
    min-height: 1.75rem;
    font-size: var(--small);
  }

  a,
  i,
  time {
    color: var(--quiet);
  }

  a {
    align-content: center;
    min-height: var(--touch-target);
  }

  a:not(:hover) {
    text-decoration: none;
  }

  .author {
    display: flex;
    align-items: baseline;
    gap: var(--s2);
    line-height: 1.2;
  }

  bdi {
    font-weight: var(--strong);
  }

  time {
    flex: none;
    font-size: var(--tiny);
  }

  .text {
    max-height: 12rem;
    overflow: hidden;
  }
</style>
