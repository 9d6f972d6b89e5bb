<script lang="ts">
  import { onMount } from 'svelte'
  import ChannelPage from './ChannelPage.svelte'
  import { getDesk } from './desk.svelte'
  import Browse from './dialogs/Browse.svelte'
  import NewChannel from './dialogs/NewChannel.svelte'
  import Switcher from './dialogs/Switcher.svelte'
  import { watchNotices } from './notices'
  import About from './panes/About.svelte'
  import Search from './panes/Search.svelte'
  import Thread from './panes/Thread.svelte'
  import Rail from './Rail.svelte'
  import { shortcut } from './shortcuts'
  import Sidebar from './Sidebar.svelte'
  import { showBadge } from './badge'
  import { t } from './t'

  const desk = getDesk()
  const ws = $derived(desk.workspace)
  const close = () => (desk.dialog = undefined)

  const title = $derived([desk.channel && `#${desk.channel.name}`, ws?.name, 'Parley'].filter(Boolean).join(' · '))
  const mentions = $derived(desk.app.workspaces.reduce((sum, w) => sum + w.mentions, 0))
  const unread = $derived(desk.app.workspaces.some((w) => w.unread > 0))

  $effect(() => showBadge(mentions, unread))
  $effect(() => watchNotices(desk))
  onMount(() => {
    const keys = (event: KeyboardEvent) => shortcut(event, desk)
    addEventListener('keydown', keys)
    return () => removeEventListener('keydown', keys)
  })

  /** A phone shows only one of the channel list, the channel and the side pane. */
  const shown = $derived(desk.phone ? (desk.pane ? 'pane' : desk.channelId ? 'channel' : 'list') : 'all')
</script>

<svelte:head><title>{mentions > 0 ? `(${mentions}) ` : unread ? '• ' : ''}{title}</title></svelte:head>

{#if ws}
  {#if shown === 'all'}<a class="skip" href="#messages">{t.toMessages}</a>{/if}
  <div class={['shell', { beside: desk.pane && shown === 'all' }]}>
    {#if shown === 'all' || shown === 'list'}
      <svelte:element this={shown === 'list' ? 'main' : 'div'} class="nav">
        {#if desk.app.workspaces.length > 1}<Rail />{/if}
        {#key ws.id}<Sidebar workspace={ws} />{/key}
      </svelte:element>
    {/if}
    {#if shown === 'all' || shown === 'channel'}
      <main id="messages" tabindex="-1">
        {#key `${ws.id} ${desk.channelId}`}<ChannelPage workspace={ws} channelId={desk.channelId} />{/key}
      </main>
    {/if}
    {#if desk.pane && (shown === 'all' || shown === 'pane')}
      {#if desk.pane.kind === 'thread'}
        {#key `${ws.id} ${desk.pane.rootId}`}
          <Thread workspace={ws} channelId={desk.channelId} rootId={desk.pane.rootId} replyId={desk.pane.replyId} />
        {/key}
      {:else if desk.pane.kind === 'search'}
        {#key ws.id}<Search workspace={ws} query={desk.pane.query} />{/key}
      {:else if desk.channel}
        {#key `${ws.id} ${desk.channelId}`}<About workspace={ws} channel={desk.channel} />{/key}
      {/if}
    {/if}
  </div>

  <!-- Dialogs with text input are not lazy-loaded, so that they catch keystrokes right after their shortcut. -->
  {#if desk.dialog === 'create'}
    <NewChannel workspace={ws} onclose={close} />
  {:else if desk.dialog === 'switcher'}
    <Switcher workspace={ws} onclose={close} />
  {:else if desk.dialog === 'browse'}
    <Browse workspace={ws} onclose={close} />
  {:else if desk.dialog === 'preferences'}
    {#await import('./dialogs/Preferences.svelte') then { default: Preferences }}<Preferences
        workspace={ws}
        onclose={close}
      />{/await}
  {:else if desk.dialog === 'keys'}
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
