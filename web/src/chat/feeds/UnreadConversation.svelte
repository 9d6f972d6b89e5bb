<script lang="ts">
  import { Check } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import Notice from '../../ui/Notice.svelte'
  import Progress from '../../ui/Progress.svelte'
  import { toastOnError } from '../../ui/toasts.svelte'
  import ChannelIcon from '../ChannelIcon.svelte'
  import { channelLabel } from '../channels'
  import MessageRow from '../messages/Message.svelte'
  import type { Channel, Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { s } from '../sidebar/strings'
  import { t } from '../t'
  import InlineReply from './InlineReply.svelte'
  import { onCardClick } from './open'

  /** A conversation in the Unreads view, with its latest unread messages. */
  let { workspace, channel }: { workspace: Workspace; channel: Channel } = $props()
  const nav = getNavigation()

  const feed = $derived(workspace.unreadMessages(channel.id))
  const hidden = $derived(channel.unread - feed.items.length)
  let section = $state<HTMLElement>()

  /** Marks only what is displayed as read, and moves the focus on, because this section then disappears. */
  async function markRead() {
    const next = section?.closest('li')?.nextElementSibling?.querySelector<HTMLElement>('header > button')
    ;(next ?? section?.closest('main'))?.focus({ preventScroll: true })
    await workspace.markRead(channel.id, feed.items.at(-1)?.message.id)
  }

  /** Marks an answered conversation as read, unless that could skip a mention that is not displayed. */
  function onpost() {
    const mentionsShown = feed.items.filter((e) => e.message.mentionsMe).length
    if (hidden === 0 || channel.mentions <= mentionsShown) toastOnError(markRead())
  }
</script>

{#snippet caption()}{s.markRead}{/snippet}

<section bind:this={section} aria-busy={feed.loading}>
  <header>
    <h2>
      <button class="bare" onclick={() => nav.openChannel(channel.id)}>
        <ChannelIcon {channel} size={16} /><bdi class="cut">{channel.name}</bdi>
      </button>
    </h2>
    <small>{t.unreadCount(channel.unread)}</small>
    <Button
      small
      icon={Check}
      label={s.markReadIn(channel.name)}
      children={nav.phone ? undefined : caption}
      onclick={() => toastOnError(markRead())}
    />
  </header>
  {#if feed.problem}
    <Notice kind="bad">
      {feed.problem}
      {#snippet actions()}<Button small onclick={() => feed.reload()}>{t.tryAgain}</Button>{/snippet}
    </Notice>
  {:else if feed.loading}
    <Progress label={t.loading} />
  {/if}
  <ul>
    {#each feed.items as { message } (message.id)}
      <!-- Each message's time is a link to it. -->
      <!-- svelte-ignore a11y_click_events_have_key_events, a11y_no_noninteractive_element_interactions -->
      <li onclick={onCardClick(() => nav.openMessage(message))}><MessageRow {message} dated reachable /></li>
    {/each}
  </ul>
  {#if hidden > 0 && !feed.loading && !feed.problem}
    <Button kind="plain" small onclick={() => nav.openChannel(channel.id)}>{s.earlierUnread(hidden)}</Button>
  {/if}
  <InlineReply {workspace} channelId={channel.id} label={t.writeTo(channelLabel(channel))} shown={[]} {onpost} />
</section>

<style>
  li {
    list-style: none;
  }

  section {
    margin-bottom: var(--s2);
    padding: var(--s1);
    border: 1px solid var(--line);
    border-radius: var(--round-large);
  }

  header,
  h2 button {
    display: flex;
    align-items: center;
    gap: var(--s2);
    min-width: 0;
    max-width: 100%;
  }

  header {
    padding: var(--s1) var(--s2) var(--s1) var(--s3);
  }

  h2 {
    min-width: 0;
    font-size: var(--body);
  }

  h2 button {
    min-height: var(--control);
  }

  small {
    flex: 1 0 auto;
    color: var(--quiet);
    font-size: var(--small);
  }

  ul {
    margin: 0;
    padding: 0;
  }
</style>
