<script lang="ts">
  import { Hash, Lock, Upload, UserPlus } from 'lucide'
  import { untrack } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import Empty from '../../ui/Empty.svelte'
  import Notice from '../../ui/Notice.svelte'
  import Progress from '../../ui/Progress.svelte'
  import { toastOnError } from '../../ui/toasts.svelte'
  import { appsUi } from '../apps/lazy.svelte'
  import ChannelIcon from '../ChannelIcon.svelte'
  import { channelLabel } from '../channels'
  import LoadFailed from '../LoadFailed.svelte'
  import { getNavigation } from '../navigation.svelte'
  import Composer from '../messages/Composer.svelte'
  import MessageList from '../messages/MessageList.svelte'
  import type { JumpTarget, Workspace } from '../model/types'
  import Status from '../Status.svelte'
  import { t } from '../t'
  import Header from './Header.svelte'
  import ReadOnly from './ReadOnly.svelte'
  import Topic from './Topic.svelte'

  let { workspace, channelId }: { workspace: Workspace; channelId: string } = $props()
  const nav = getNavigation()

  const channel = $derived(workspace.channel(channelId))
  // The parent recreates this component when the channel changes.
  // svelte-ignore state_referenced_locally
  const room = channelId ? workspace.open(channelId) : undefined

  let list = $state<MessageList>()
  let composer = $state<Composer>()
  let target = $state.raw<{ messageId: string; visit: number; focus: boolean }>()
  let visit = 0
  let seeking = $state(false)

  const app = $derived(channel?.users.length === 1 ? workspace.apps?.of(channel.users[0]) : undefined)
  const apps = $derived(app?.home_tab ? appsUi(workspace) : undefined)
  /** True while the app's Home tab replaces the messages. */
  let home = $state(false)
  $effect(() => workspace.apps?.refresh())

  /** Loads the messages around a target and scrolls to it. */
  async function jump(place: JumpTarget, focus = false) {
    const requestId = ++visit
    seeking = true
    const landing = await workspace.jump(channelId, place).finally(() => (seeking &&= requestId !== visit))
    if (requestId !== visit) return
    if (landing.thread) nav.openThread(channelId, landing.thread.rootId, landing.thread.replyId)
    if (landing.messageId) target = { messageId: landing.messageId, visit, focus: focus && !landing.thread }
  }

  // A user who returns to a linked message may have scrolled on from it.
  let resumes = nav.returned && !!room?.position
  $effect(() => {
    void nav.visit
    const { messageId } = nav.route
    if (room && messageId && !resumes) untrack(() => toastOnError(jump({ messageId }, nav.byKeyboard)))
    resumes = false
  })

  // Opening a channel dismisses the notice that the user was added to it.
  $effect(() => {
    const added = workspace.channelNotices?.added(channelId)
    if (added) untrack(() => workspace.channelNotices?.dismiss([added]).catch(() => undefined))
  })

  const retentionDays = $derived(workspace.retention.get(channelId)?.days ?? 0)
  const introduction = $derived.by(() => {
    if (retentionDays > 0) return t.retainedFor(retentionDays)
    if (!channel?.direct) return t.channelStart(channelLabel(channel))
    return channel.users[0]?.id === workspace.me.id ? t.notesStart : t.directStart(channel.name)
  })

  /** Loads the retention period and the description when the start of the history is displayed. */
  function loadDetails() {
    if (workspace.status !== 'online') return
    untrack(() => {
      const describe = !channel?.direct && channel?.description === undefined
      void Promise.allSettled([workspace.retention.load(channelId), describe && workspace.describe(channelId)])
    })
  }

  // Mentions that remain after the user has read the channel are in threads. The count is kept while a new message is
  // unread, so that the banner does not flicker.
  let lastCount = 0
  const threadMentions = $derived.by(() => {
    if (!channel || channel.direct) return 0
    lastCount = channel.unread === 0 ? channel.mentions : Math.min(lastCount, channel.mentions)
    return lastCount
  })
</script>

{#snippet invite()}
  <Button icon={UserPlus} onclick={() => (nav.dialog = 'invite')}>{t.invitePeople}</Button>
{/snippet}

{#if !room}
  <h1 class="unseen">{workspace.name}</h1>
  <Status {workspace} />
  {#if workspace.channels.length === 0 && !workspace.channelsLoaded}
    <Progress label={t.loading} />
  {:else}
    <Empty icon={Hash} title={workspace.channels.length > 0 ? t.chooseChannel : t.noChannels}>
      {#if workspace.me.guest}
        {t.guestNoChannels}
      {:else}
        <Button onclick={() => (nav.dialog = 'browse')}>{t.browseChannels}</Button>
        {#if workspace.me.admin}{@render invite()}{/if}
      {/if}
    </Empty>
  {/if}
{:else if channel?.noAccess}
  <Status {workspace} />
  <h1 class="unseen">{workspace.name}</h1>
  <Empty icon={Lock} title={t.noAccess}>
    <p class="explanation">{t.noAccessHint}</p>
    <Button onclick={() => nav.back()}>{t.toChannels}</Button>
  </Empty>
{:else}
  <Header {channel} onjump={(date) => toastOnError(jump({ date }))} />
  {#if channel?.bookmarksVersion}
    {#await import('./Bookmarks.svelte') then { default: Bookmarks }}<Bookmarks
        {workspace}
        {channel}
      />{:catch}<LoadFailed />{/await}
  {/if}
  <Status {workspace} />
  {#if app && apps}<apps.AppTabs {workspace} {app} bind:home />{/if}
{/if}
{#if room && !channel?.noAccess && !(home && apps)}
  {#if threadMentions > 0}
    <div class="banner">
      <Notice>
        {t.threadMentions(threadMentions)}
        {#snippet actions()}<Button small onclick={() => nav.openView('mentions')}>{t.viewMentions}</Button>{/snippet}
      </Notice>
    </div>
  {/if}
  <MessageList
    bind:this={list}
    timeline={room}
    label={t.messagesIn(channel?.name ?? '')}
    firstUnread={room.firstUnread}
    unread={channel?.unread}
    {target}
    {seeking}
    onleave={() => composer?.focus()}
  >
    {#snippet start()}
      <div class="start" {@attach loadDetails}>
        <h2><ChannelIcon {channel} size={26} /><bdi>{channel?.name}</bdi></h2>
        <p>{introduction}</p>
        {#if channel?.description}<p class="description" dir="auto"><Topic text={channel.description} /></p>{/if}
        {#if workspace.me.admin && channel?.default && channel.memberCount === 1}
          <p class="explanation">{t.inviteHint}</p>
          {@render invite()}
          {#if workspace.me.owner}
            <Button icon={Upload} onclick={() => nav.openAdmin('import')}>{t.importHistory}</Button>
          {/if}
        {/if}
      </div>
    {/snippet}
  </MessageList>
  {#if channel?.canPost}
    <Composer
      bind:this={composer}
      {workspace}
      {channelId}
      timeline={room}
      label={t.writeTo(channelLabel(channel))}
      onpost={() => toastOnError(list?.showEnd() ?? Promise.resolve())}
      onup={(edit) => (edit ? list?.editLast() : list?.focusLast())}
    />
  {:else if channel?.name}
    <ReadOnly {workspace} {channel} />
  {/if}
{/if}

<style>
  .explanation {
    padding-bottom: var(--s4);
  }

  .description {
    padding-top: var(--s1);
    color: var(--text);
    overflow-wrap: anywhere;
  }

  .banner {
    padding: var(--s2) var(--s3);
  }

  .start {
    padding: var(--s8) var(--s4) var(--s3);
    color: var(--quiet);
  }

  .start h2 {
    display: flex;
    align-items: center;
    gap: var(--s2);
    padding-bottom: var(--s1);
    color: var(--text);
    font-size: var(--title);
    overflow-wrap: anywhere;
  }
</style>
