<script lang="ts">
  import { onMount } from 'svelte'
  import ChannelPage from './ChannelPage.svelte'
  import { getNavigation } from './navigation.svelte'
  import Browse from './dialogs/Browse.svelte'
  import NewChannel from './dialogs/NewChannel.svelte'
  import Switcher from './dialogs/Switcher.svelte'
  import { watchNotifications } from './notifications'
  import About from './panes/About.svelte'
  import Search from './panes/Search.svelte'
  import Thread from './panes/Thread.svelte'
  import Rail from './Rail.svelte'
  import { shortcut } from './shortcuts'
  import Sidebar from './Sidebar.svelte'
  import { showBadge } from './badge'
  import { t } from './t'

  const nav = getNavigation()
  const ws = $derived(nav.workspace)
  const close = () => (nav.dialog = undefined)

  const title = $derived([nav.channel && `#${nav.channel.name}`, ws?.name, 'Parley'].filter(Boolean).join(' · '))
  const mentions = $derived(nav.app.workspaces.reduce((sum, w) => sum + w.mentions, 0))
  const unread = $derived(nav.app.workspaces.some((w) => w.unread > 0))

  $effect(() => showBadge(mentions, unread))
  $effect(() => watchNotifications(nav))
  onMount(() => {
    const onKeydown = (event: KeyboardEvent) => shortcut(event, nav)
    addEventListener('keydown', onKeydown)
    return () => removeEventListener('keydown', onKeydown)
  })

  /** A phone shows only one of the channel list, the channel and the side pane. */
  const shown = $derived(nav.phone ? (nav.pane ? 'pane' : nav.channelId ? 'channel' : 'list') : 'all')
</script>

<svelte:head><title>{mentions > 0 ? `(${mentions}) ` : unread ? '• ' : ''}{title}</title></svelte:head>

{#if ws}
  {#if shown === 'all'}<a class="skip" href="#messages">{t.toMessages}</a>{/if}
  <div class={['shell', { beside: nav.pane && shown === 'all' }]}>
    {#if shown === 'all' || shown === 'list'}
      <svelte:element this={shown === 'list' ? 'main' : 'div'} class="nav">
        {#if nav.app.workspaces.length > 1}<Rail />{/if}
        {#key ws.id}<Sidebar workspace={ws} />{/key}
      </svelte:element>
    {/if}
    {#if shown === 'all' || shown === 'channel'}
      <main id="messages" tabindex="-1">
        {#key `${ws.id} ${nav.channelId}`}<ChannelPage workspace={ws} channelId={nav.channelId} />{/key}
      </main>
    {/if}
    {#if nav.pane && (shown === 'all' || shown === 'pane')}
      {#if nav.pane.kind === 'thread'}
        {#key `${ws.id} ${nav.pane.rootId}`}
          <Thread workspace={ws} channelId={nav.channelId} rootId={nav.pane.rootId} replyId={nav.pane.replyId} />
        {/key}
      {:else if nav.pane.kind === 'search'}
        {#key ws.id}<Search workspace={ws} query={nav.pane.query} />{/key}
      {:else if nav.channel}
        {#key `${ws.id} ${nav.channelId}`}<About workspace={ws} channel={nav.channel} />{/key}
      {/if}
    {/if}
  </div>

  <!-- Dialogs with text input are not lazy-loaded, so that they catch keystrokes right after their shortcut. -->
  {#if nav.dialog === 'create'}
    <NewChannel workspace={ws} onclose={close} />
  {:else if nav.dialog === 'switcher'}
    <Switcher workspace={ws} onclose={close} />
  {:else if nav.dialog === 'browse'}
    <Browse workspace={ws} onclose={close} />
  {:else if nav.dialog === 'preferences'}
    {#await import('./dialogs/Preferences.svelte') then { default: Preferences }}<Preferences
        workspace={ws}
        onclose={close}
      />{/await}
  {:else if nav.dialog === 'keys'}
    {#await import('./dialogs/Keys.svelte') then { default: Keys }}<Keys onclose={close} />{/await}
  {/if}
{/if}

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
    grid-template-columns: auto minmax(0, 1fr) clamp(20rem, 32vw, 30rem);
  }

  .nav {
    display: flex;
    width: clamp(15rem, 22vw, 18rem);
    min-height: 0;
    border-inline-end: 1px solid var(--line);
    background: var(--side);
  }

  .nav:has(> :global(:nth-child(2))) {
    width: clamp(18rem, 25vw, 21.5rem);
  }

  #messages {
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
