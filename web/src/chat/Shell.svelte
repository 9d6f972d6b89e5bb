<script lang="ts">
  import { onMount, untrack } from 'svelte'
  import Button from '../ui/Button.svelte'
  import Empty from '../ui/Empty.svelte'
  import Progress from '../ui/Progress.svelte'
  import { toastOnError } from '../ui/toasts.svelte'
  import { channelLabel } from './channels'
  import ChannelPage from './channel/ChannelPage.svelte'
  import LoadFailed from './LoadFailed.svelte'
  import { setTimeZone } from './model/time-zone.svelte'
  import { getNavigation } from './navigation.svelte'
  import Dialogs from './dialogs/Dialogs.svelte'
  import ViewPage from './feeds/ViewPage.svelte'
  import { guardFileDrop } from './files/drag'
  import { playback } from './files/media/playback.svelte'
  import { closeObsolete, maintainPush, nameWorkspaces, watchNotifications } from './notifications'
  import Files from './panes/Files.svelte'
  import Pins from './panes/Pins.svelte'
  import Thread from './panes/Thread.svelte'
  import { applyPreferences } from './preferences'
  import Rail from './Rail.svelte'
  import { shortcut } from './shortcuts'
  import Sidebar from './sidebar/Sidebar.svelte'
  import { showBadge } from './badge'
  import { t } from './t'
  import { checkVersion } from './version.svelte'

  const nav = getNavigation()
  const ws = $derived(nav.workspace)
  const view = $derived(nav.route.view)
  const admin = $derived(nav.route.admin)
  const paneChannelId = $derived(nav.channelId || nav.route.channelId)
  /** The pane closes when the user loses access to its channel. */
  const pane = $derived(!paneChannelId || ws?.channel(paneChannelId)?.noAccess ? undefined : nav.pane)

  /** An object, so that screen readers also announce a repeated text. */
  let announcement = $state.raw({ text: '' })
  let adminTitle = $state('')
  const pageTitle = $derived(admin ? adminTitle : view ? t.views[view] : channelLabel(nav.channel))
  const title = $derived([pageTitle, ws?.name, 'Parley'].filter(Boolean).join(' · '))
  const profileZone = $derived(ws?.me.timeZone ?? '')
  const mentions = $derived(nav.app.workspaces.reduce((sum, w) => sum + w.mentions, 0))
  const unread = $derived(nav.app.workspaces.some((w) => w.unread > 0 || w.unreadThreads > 0))

  $effect.pre(() => setTimeZone(profileZone))
  $effect(() => showBadge(mentions, unread))
  $effect(() => watchNotifications(nav, (text) => (announcement = { text })))
  $effect(() => nav.app.workspaces.forEach(maintainPush))
  $effect(() => nameWorkspaces(nav.app.workspaces))
  $effect(() => closeObsolete(nav.app.workspaces))
  // An upgrade of the server ends the connection.
  $effect(() => {
    if (ws?.connections) void checkVersion()
  })
  $effect(() => {
    if (ws) toastOnError(applyPreferences(ws.account.preferences))
  })
  $effect(() => {
    if (nav.channelId && !nav.route.channelId) untrack(() => nav.keepChannel())
  })
  onMount(() => {
    const onKeydown = (event: KeyboardEvent) => shortcut(event, nav)
    addEventListener('keydown', onKeydown)
    addEventListener('vite:preloadError', checkVersion)
    return () => {
      removeEventListener('keydown', onKeydown)
      removeEventListener('vite:preloadError', checkVersion)
    }
  })

  /** A phone shows only one of the channel list, the channel and the side pane. */
  const shown = $derived(nav.phone ? (pane ? 'pane' : nav.channelId || view ? 'channel' : 'list') : 'all')
</script>

<svelte:document ondragover={guardFileDrop} ondrop={guardFileDrop} />
<svelte:head><title>{mentions > 0 ? `(${mentions}) ` : unread ? '• ' : ''}{title}</title></svelte:head>

<div class="unseen" aria-live="polite">
  {#key announcement}<p>{announcement.text}</p>{/key}
</div>
{#if ws && admin}
  {#await import('./admin/Admin.svelte')}
    <Progress label={t.loading} />
  {:then { default: Admin }}
    {#key ws.id}<Admin workspace={ws} page={admin} ontitle={(text) => (adminTitle = text)} />{/key}
  {:catch}
    <Empty title={t.partNotLoaded}><Button onclick={() => location.reload()}>{t.reload}</Button></Empty>
  {/await}
{:else if ws}
  {#if shown === 'all'}<a class="skip" href="#messages">{t.toMessages}</a>{/if}
  <div class={['shell', { beside: pane && shown === 'all' }]}>
    {#if shown === 'all' || shown === 'list'}
      <svelte:element this={shown === 'list' ? 'main' : 'div'} class="nav" data-region>
        {#if nav.app.workspaces.length > 1}<Rail />{/if}
        {#key ws.id}<Sidebar workspace={ws} />{/key}
      </svelte:element>
    {/if}
    {#if shown === 'all' || shown === 'channel'}
      <main id="messages" tabindex="-1">
        {#key `${ws.id} ${view ?? nav.channelId}`}
          {#if view}<ViewPage workspace={ws} {view} />{:else}<ChannelPage
              workspace={ws}
              channelId={nav.channelId}
            />{/if}
        {/key}
      </main>
    {/if}
    {#if pane?.kind === 'thread'}
      {#key `${ws.id} ${paneChannelId} ${pane.rootId}`}
        <Thread workspace={ws} channelId={paneChannelId} rootId={pane.rootId} replyId={pane.replyId} />
      {/key}
    {:else if pane && nav.channel}
      {#key `${ws.id} ${nav.channelId}`}
        {#if pane.kind === 'about'}
          {#await import('./panes/About.svelte') then { default: About }}
            <About workspace={ws} channel={nav.channel} />
          {:catch}<LoadFailed onclose={() => nav.closePane()} />{/await}
        {:else}
          {const Current = $derived({ pins: Pins, files: Files }[pane.kind])}
          <Current workspace={ws} channel={nav.channel} />
        {/if}
      {/key}
    {/if}
  </div>
{/if}
{#if playback.detached && nav.app.workspaces.some((w) => w.files === playback.detached?.files)}
  {#await import('./files/media/NowPlaying.svelte') then { default: NowPlaying }}
    {#key playback.detached}<NowPlaying {...playback.detached} />{/key}
  {:catch}<LoadFailed />{/await}
{/if}
{#if ws}{#key ws.id}<Dialogs workspace={ws} />{/key}{/if}

<style>
  .skip {
    position: absolute;
    z-index: 5;
    inset: var(--s2) auto auto var(--s2);
    padding: var(--s2) var(--s3);
    border-radius: var(--round);
    background: var(--accent);
    color: var(--on-accent);
    transform: translateY(-200%);
  }

  .skip:focus {
    transform: none;
  }

  .shell {
    display: grid;
    grid-template-columns: auto minmax(0, 1fr);
    height: 100dvh;
  }

  .shell.beside {
    grid-template-columns: auto minmax(0, 1fr) min(var(--pane, clamp(20rem, 32vw, 30rem)), 48vw);
  }

  .nav {
    display: flex;
    width: min(var(--sidebar, clamp(15rem, 22vw, 18rem)), 30vw);
    min-height: 0;
    border-inline-end: 1px solid var(--line);
    background: var(--side);
  }

  .nav:has(> :global(:nth-child(2))) {
    width: auto;
  }

  @media (min-width: 48rem) {
    .nav:has(> :global(:nth-child(2))) > :global(.side) {
      flex: none;
      width: min(var(--sidebar, clamp(14.5rem, 20vw, 18rem)), 30vw);
    }
  }

  #messages {
    position: relative;
    display: flex;
    flex-direction: column;
    min-width: 0;
    min-height: 0;
    outline: none;
  }

  /* On medium-width screens, the most recently opened pane takes the available space. */
  @media (min-width: 48rem) and (max-width: 63.99rem) {
    .shell.beside {
      grid-template-columns: auto minmax(0, 1fr);
    }

    .shell.beside > #messages {
      display: none;
    }
  }

  @media (max-width: 47.99rem) {
    .shell,
    .shell.beside {
      grid-template-columns: minmax(0, 1fr);
    }

    .nav,
    .nav:has(> :global(:nth-child(2))) {
      width: auto;
      border: 0;
    }
  }
</style>
