<script lang="ts">
  import { Plus } from 'lucide'
  import Icon from '../ui/Icon.svelte'
  import { goTo, signInPath } from './auth/location'
  import { getNavigation } from './navigation.svelte'
  import { t } from './t'
  import { iconHue, iconText } from './workspace-icon'

  /** The workspace switcher. Ctrl+1 to Ctrl+9 also switch workspaces. */
  const nav = getNavigation()
  const workspaces = $derived(nav.app.workspaces)
  const twice = (slug: string) => workspaces.filter((w) => w.slug === slug).length > 1
</script>

<nav aria-label={t.workspaces}>
  {#each workspaces as ws, i (ws.id)}
    {const name = $derived(twice(ws.slug) ? `${ws.name} (${ws.me.label})` : ws.name)}
    <button
      aria-current={ws.id === nav.workspace?.id ? 'true' : undefined}
      title={name}
      onclick={() => nav.openWorkspace(ws)}
    >
      <span class={['sign tinted', { custom: ws.icon }]} style:--hue={iconHue(i)} aria-hidden="true">
        {iconText(ws)}
      </span>
      <span class="unseen">{name}</span>
      {#if ws.mentions > 0}
        <span class="badge" aria-hidden="true">{ws.mentions > 99 ? '99+' : ws.mentions}</span>
        <span class="unseen">{t.mentions(ws.mentions)}</span>
      {:else if ws.unread + ws.unreadThreads > 0}
        <span class="dot"></span>
        <span class="unseen">{t.unreadCount(ws.unread + ws.unreadThreads)}</span>
      {/if}
    </button>
  {/each}
  <button title={t.addWorkspace} aria-label={t.addWorkspace} onclick={() => goTo(signInPath)}>
    <span class="sign"><Icon icon={Plus} /></span>
  </button>
</nav>

<style>
  nav {
    display: flex;
    flex: none;
    flex-direction: column;
    gap: var(--s2);
    width: 3.5rem;
    padding: var(--s3) 0;
    border-inline-end: 1px solid var(--line);
    overflow: hidden auto;
  }

  button {
    position: relative;
    display: grid;
    flex: none;
    place-items: center;
    width: 100%;
    height: 2.75rem;
    padding: 0;
    border: 0;
    background: none;
    cursor: pointer;
  }

  button:focus-visible {
    outline-offset: -3px;
  }

  .sign {
    display: grid;
    place-items: center;
    width: 2.25rem;
    height: 2.25rem;
    border-radius: var(--round);
    color: var(--quiet);
    font-size: var(--small);
    font-weight: var(--strong);
    white-space: nowrap;
    overflow: hidden;
  }

  .tinted {
    background: light-dark(oklch(0.87 0.07 var(--hue)), oklch(0.38 0.07 var(--hue)));
    color: var(--text);
  }

  .custom {
    font-size: var(--body);
  }

  button:hover .sign {
    outline: 2px solid var(--edge);
  }

  button[aria-current] .sign {
    outline: 2px solid var(--text);
    outline-offset: 2px;
  }

  .badge,
  .dot {
    position: absolute;
    inset-block-start: -0.2rem;
    inset-inline-end: 0;
    border: 2px solid var(--side);
    border-radius: 1em;
    background: var(--accent);
    color: var(--on-accent);
  }

  .badge {
    min-width: 1.3rem;
    padding: 0 0.25rem;
    font-size: 0.6875rem;
    font-weight: var(--strong);
    line-height: 1.1rem;
  }

  .dot {
    width: 0.8rem;
    height: 0.8rem;
  }
</style>
