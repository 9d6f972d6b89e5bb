<script lang="ts">
  import { BellOff, Hash, Lock, Pencil, Plus, Search, Settings } from 'lucide'
  import Button from '../ui/Button.svelte'
  import Empty from '../ui/Empty.svelte'
  import Icon from '../ui/Icon.svelte'
  import Menu from '../ui/Menu.svelte'
  import { toastOnError } from '../ui/toasts.svelte'
  import Avatar from './Avatar.svelte'
  import { getNavigation } from './navigation.svelte'
  import type { Channel, Workspace } from './model/types'
  import { t } from './t'

  let { workspace }: { workspace: Workspace } = $props()
  const nav = getNavigation()

  const mac = navigator.platform.startsWith('Mac')

  function about(channel: Channel) {
    const parts = [
      channel.mentions > 0 ? t.mentions(channel.mentions) : '', // first, to match the visible badge
      channel.private ? t.privateChannel : '',
      channel.unread > 0 ? t.unread(channel.unread) : '',
      channel.hasDraft ? t.draft : '',
      channel.muted ? t.muted : '',
    ]
    return [channel.name, ...parts.filter(Boolean)].join(', ')
  }

  function signOut() {
    if (confirm(t.confirmSignOut(workspace.name))) toastOnError(nav.app.signOut(workspace.id))
  }
</script>

<section class="side" aria-label={workspace.name}>
  <header>
    <svelte:element this={nav.phone ? 'h1' : 'h2'} class="title cut" dir="auto" title={workspace.name}>
      {workspace.name}
    </svelte:element>
    <Menu
      icon={Settings}
      label={t.menu}
      align="end"
      items={[
        { label: t.preferences, onselect: () => (nav.dialog = 'preferences') },
        { label: t.browseChannels, onselect: () => (nav.dialog = 'browse') },
        { label: t.keys, onselect: () => (nav.dialog = 'keys') },
        'line',
        { label: t.signOut, onselect: signOut },
      ]}
    />
  </header>

  <button class="find" onclick={() => (nav.dialog = 'switcher')}>
    <Icon icon={Search} size={16} />
    <span class="cut">{t.jumpTo}</span>
    {#if !nav.phone}<kbd>{mac ? '⌘' : 'Ctrl'} K</kbd>{/if}
  </button>

  <nav aria-label={t.channels}>
    <div class="heading">
      <h2>{t.channels}</h2>
      <Menu
        icon={Plus}
        label={t.addChannel}
        align="end"
        small
        items={[
          { label: t.browseChannels, onselect: () => (nav.dialog = 'browse') },
          { label: t.newChannel, onselect: () => (nav.dialog = 'create') },
        ]}
      />
    </div>
    {#if workspace.channels.length === 0 && workspace.status !== 'starting'}
      <Empty title={t.noChannels}>
        <Button onclick={() => (nav.dialog = 'browse')}>{t.browseChannels}</Button>
      </Empty>
    {/if}
    <ul>
      {#each workspace.channels as channel (channel.id)}
        <li>
          <button
            class={['channel', { fresh: channel.unread > 0 && !channel.muted }]}
            aria-current={channel.id === nav.channelId ? 'page' : undefined}
            aria-label={about(channel)}
            onclick={() => nav.openChannel(channel.id)}
          >
            <Icon icon={channel.private ? Lock : Hash} size={16} />
            <bdi class="name cut" title={channel.name}>{channel.name}</bdi>
            {#if channel.hasDraft && channel.id !== nav.channelId}<Icon icon={Pencil} size={13} />{/if}
            {#if channel.muted}
              <Icon icon={BellOff} size={13} />
            {:else if channel.mentions > 0}
              <span class="badge">{channel.mentions > 99 ? '99+' : channel.mentions}</span>
            {/if}
          </button>
        </li>
      {/each}
    </ul>

    {#if workspace.online.length > 0}
      <div class="heading"><h2>{t.online}</h2></div>
      <ul>
        {#each workspace.online as user (user.id)}
          <li class="person">
            <Avatar {user} size={20} presence />
            <bdi class="cut" title="@{user.name}">{user.label}</bdi>
          </li>
        {/each}
      </ul>
    {/if}
  </nav>

  <footer>
    <Avatar user={workspace.me} size={28} />
    <bdi class="cut">{workspace.me.label}</bdi>
  </footer>
</section>

<style>
  .side {
    --under: var(--side);
    display: flex;
    flex: 1;
    flex-direction: column;
    min-width: 0;
  }

  header {
    display: flex;
    align-items: center;
    justify-content: space-between;
    gap: var(--s2);
    min-height: 3.25rem;
    padding-inline: var(--s4) var(--s2);
  }

  .find {
    display: flex;
    flex: none;
    align-items: center;
    gap: var(--s2);
    min-height: var(--control);
    margin: 0 var(--s3) var(--s2);
    padding: 0 var(--s2);
    border: 1px solid var(--line);
    border-radius: var(--round);
    background: var(--page);
    color: var(--quiet);
    font-size: var(--small);
    text-align: start;
    cursor: pointer;
  }

  .find:hover {
    border-color: var(--edge);
  }

  .find span {
    flex: 1;
  }

  kbd {
    font-size: 0.6875rem;
  }

  nav {
    flex: 1;
    min-height: 0;
    padding: 0 var(--s2) var(--s4);
    overflow: hidden auto;
  }

  .heading {
    display: flex;
    align-items: center;
    justify-content: space-between;
    min-height: 2.25rem;
    padding-inline-start: var(--s2);
  }

  .title {
    font-size: var(--large);
  }

  h2 {
    color: var(--quiet);
    font-size: var(--small);
  }

  ul {
    margin: 0;
    padding: 0;
    list-style: none;
  }

  .channel,
  .person {
    display: flex;
    align-items: center;
    gap: var(--s2);
    width: 100%;
    min-height: 1.9rem;
    padding: 0 var(--s2);
    border: 0;
    border-radius: var(--round);
    background: none;
    color: var(--quiet);
    text-align: start;
  }

  /* Skip layout for off-screen rows, which have a known height. The list can have a thousand channels. */
  .channel {
    content-visibility: auto;
    cursor: pointer;
  }

  .channel:focus-visible {
    outline-offset: -2px;
  }

  .channel:hover {
    background: var(--hover);
  }

  .name {
    flex: 1;
  }

  .fresh {
    color: var(--text);
    font-weight: var(--strong);
  }

  [aria-current],
  [aria-current]:hover {
    background: var(--selected);
    color: var(--text);
  }

  .badge {
    min-width: 1.35rem;
    padding: 0 0.35rem;
    border-radius: 1em;
    background: var(--accent);
    color: var(--on-accent);
    font-size: var(--tiny);
    font-weight: var(--strong);
    line-height: 1.3rem;
    text-align: center;
  }

  footer {
    display: flex;
    align-items: center;
    gap: var(--s2);
    padding: var(--s2) var(--s4);
    border-top: 1px solid var(--line);
  }

  @media (pointer: coarse) {
    .channel,
    .person {
      min-height: 2.75rem;
    }
  }
</style>
