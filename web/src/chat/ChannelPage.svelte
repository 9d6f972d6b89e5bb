<script lang="ts">
  import { ArrowLeft, BellOff, CalendarDays, Hash, Lock, Search, Users } from 'lucide'
  import Button from '../ui/Button.svelte'
  import Empty from '../ui/Empty.svelte'
  import Icon from '../ui/Icon.svelte'
  import Popover from '../ui/Popover.svelte'
  import { toastOnError, toast } from '../ui/toasts.svelte'
  import { getNavigation } from './navigation.svelte'
  import Composer from './messages/Composer.svelte'
  import MessageList from './messages/MessageList.svelte'
  import type { JumpTarget, Workspace } from './model/types'
  import Status from './Status.svelte'
  import { t } from './t'
  import { dayOf, nowByDay } from './time'

  let { workspace, channelId }: { workspace: Workspace; channelId: string } = $props()
  const nav = getNavigation()

  const channel = $derived(workspace.channel(channelId))
  // The parent recreates this component when the channel changes.
  // svelte-ignore state_referenced_locally
  const room = channelId ? workspace.open(channelId) : undefined

  let list = $state<MessageList>()
  let composer = $state<Composer>()
  let dates = $state<HTMLButtonElement>()
  let choosing = $state(false)
  let joining = $state(false)
  let target = $state.raw<{ messageId: string; visit: number }>()
  let visit = 0

  /** Loads the messages around a target and scrolls to it. */
  async function jump(place: JumpTarget) {
    const requestId = ++visit
    const landing = await workspace.jump(channelId, place)
    if (requestId !== visit) return
    if (landing.thread) nav.openThread(channelId, landing.thread.rootId, landing.thread.replyId)
    if (landing.messageId) target = { messageId: landing.messageId, visit }
  }

  $effect(() => {
    void nav.visit
    const { messageId } = nav.route
    if (room && messageId) toastOnError(jump({ messageId }))
  })

  const today = $derived(dayOf(nowByDay()))

  function toDate(date: string) {
    choosing = false
    if (date) toastOnError(jump({ date }))
  }

  async function join() {
    joining = true
    try {
      await workspace.join(channelId)
    } catch (problem) {
      toast(problem instanceof Error ? problem.message : String(problem), { bad: true })
    } finally {
      joining = false
    }
  }
</script>

{#if !room}
  <h1 class="unseen">{workspace.name}</h1>
  <Empty icon={Hash} title={workspace.channels.length > 0 ? t.chooseChannel : t.noChannels}>
    <Button onclick={() => (nav.dialog = 'browse')}>{t.browseChannels}</Button>
  </Empty>
{:else}
  <header>
    {#if nav.phone}<Button kind="plain" icon={ArrowLeft} label={t.toChannels} onclick={() => nav.back()} />{/if}
    <button class="about" onclick={() => nav.toggleDetails()} title={t.aboutChannel}>
      <h1 class="cut">
        <Icon icon={channel?.private ? Lock : Hash} size={18} />
        <bdi class="cut">{channel?.name ?? t.channel}</bdi>
        {#if channel?.muted}<Icon icon={BellOff} size={15} />{/if}
      </h1>
      {#if channel?.topic}<span class="topic cut" dir="auto">{channel.topic}</span>{/if}
    </button>
    {#if channel}
      <Button
        kind="plain"
        icon={Users}
        title={t.members}
        aria-label={t.memberCount(channel.memberCount)}
        aria-pressed={nav.pane?.kind === 'about'}
        onclick={() => nav.toggleDetails()}
      >
        {channel.memberCount}
      </Button>
    {/if}
    <Button
      kind="plain"
      icon={CalendarDays}
      label={t.toDate}
      aria-haspopup="dialog"
      aria-expanded={choosing}
      bind:element={dates}
      onclick={() => (choosing = !choosing)}
    />
    <Button
      kind="plain"
      icon={Search}
      label={t.search}
      aria-pressed={nav.pane?.kind === 'search'}
      onclick={() => (nav.pane?.kind === 'search' ? nav.closePane() : nav.search(''))}
    />
  </header>
  <Status {workspace} />
  <MessageList
    bind:this={list}
    timeline={room}
    label={t.messagesIn(channel?.name ?? '')}
    firstUnread={room.firstUnread}
    unread={channel?.unread}
    {target}
    onleave={() => composer?.focus()}
  >
    {#snippet start()}
      <div class="start">
        <h2><Icon icon={channel?.private ? Lock : Hash} size={22} /><bdi>{channel?.name}</bdi></h2>
        <p>{t.channelStart}</p>
      </div>
    {/snippet}
  </MessageList>
  {#if channel?.isMember}
    <Composer
      bind:this={composer}
      {workspace}
      {channelId}
      timeline={room}
      label={t.writeTo(`#${channel.name}`)}
      onpost={() => toastOnError(list?.toEnd() ?? Promise.resolve())}
      onup={() => list?.focusLast()}
    />
  {:else if channel}
    <div class="join">
      <p>{t.notMember}</p>
      <Button kind="primary" busy={joining} onclick={join}>{t.join}</Button>
    </div>
  {/if}
{/if}

{#if choosing && dates}
  <Popover anchor={dates} align="end" onclose={() => (choosing = false)}>
    <form
      class="dates"
      onsubmit={(event) => {
        event.preventDefault()
        toDate(new FormData(event.currentTarget).get('date') as string)
      }}
    >
      <label for="jump-date">{t.toDate}</label>
      <div>
        <input
          id="jump-date"
          name="date"
          type="date"
          required
          max={today}
          value={today}
          {@attach (input) => input.focus()}
        />
        <Button type="submit" kind="primary">{t.go}</Button>
      </div>
      <Button
        kind="plain"
        onclick={() => {
          choosing = false
          toastOnError(jump({ date: '1970-01-01' }))
        }}
      >
        {t.toStart}
      </Button>
    </form>
  </Popover>
{/if}

<style>
  header {
    display: flex;
    flex: none;
    align-items: center;
    gap: var(--s1);
    min-height: 3.25rem;
    padding: 0 var(--s2) 0 var(--s3);
    border-bottom: 1px solid var(--line);
  }

  .about {
    display: flex;
    flex: 1;
    align-items: baseline;
    gap: var(--s3);
    min-width: 0;
    padding: var(--s1);
    border: 0;
    border-radius: var(--round);
    background: none;
    text-align: start;
    cursor: pointer;
  }

  .about:hover {
    background: var(--hover);
  }

  h1 {
    display: flex;
    flex: 0 1 auto;
    align-items: center;
    gap: var(--s1);
    max-width: 100%;
    font-size: var(--large);
  }

  .topic {
    flex: 1 1 0;
    color: var(--quiet);
    font-size: var(--small);
  }

  .start {
    padding: var(--s8) var(--s4) var(--s3);
    color: var(--quiet);
  }

  .start h2 {
    display: flex;
    align-items: baseline;
    gap: var(--s1);
    color: var(--text);
    font-size: var(--title);
    overflow-wrap: anywhere;
  }

  .join {
    display: flex;
    align-items: center;
    justify-content: center;
    gap: var(--s4);
    padding: var(--s4);
    border-top: 1px solid var(--line);
    background: var(--side);
  }

  .dates {
    display: grid;
    gap: var(--s2);
    padding: var(--s3);
  }

  .dates div {
    display: flex;
    gap: var(--s2);
  }

  .dates label {
    font-weight: 550;
  }

  .dates input {
    min-height: var(--control);
    padding: 0 var(--s2);
    border: 1px solid var(--edge);
    border-radius: var(--round);
    background: var(--page);
  }

  @media (max-width: 47.99rem) {
    .about {
      flex-direction: column;
      align-items: stretch;
      gap: 0;
    }

    .topic {
      flex: none;
    }
  }
</style>
