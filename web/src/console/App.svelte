<script lang="ts">
  import Progress from '../ui/Progress.svelte'
  import Toasts from '../ui/Toasts.svelte'
  import { change } from './model/change.svelte'
  import { fleet } from './model/fleet.svelte'
  import { cluster } from './model/health.svelte'
  import { route } from './model/route.svelte'
  import { session } from './model/session.svelte'
  import Audit from './pages/Audit.svelte'
  import Cell from './pages/Cell.svelte'
  import Control from './pages/Control.svelte'
  import Events from './pages/Events.svelte'
  import Moves from './pages/Moves.svelte'
  import Overview from './pages/Overview.svelte'
  import SignIn from './pages/SignIn.svelte'
  import Workspace from './pages/Workspace.svelte'
  import Workspaces from './pages/Workspaces.svelte'
  import Change from './parts/Change.svelte'
  import Notices from './parts/Notices.svelte'
  import Settings from './parts/Settings.svelte'
  import { i18n } from './strings/i18n.svelte'

  const { t } = $derived(i18n)
  const nav = $derived([
    { to: '/', name: t.nav.overview, of: ['', 'cells'] },
    { to: '/workspaces', name: t.nav.workspaces, of: ['workspaces'] },
    { to: '/moves', name: t.nav.moves, of: ['moves'] },
    { to: '/events', name: t.nav.events, of: ['events'] },
    { to: '/control', name: t.nav.control, of: ['control'] },
    { to: '/audit', name: t.nav.audit, of: ['audit'] },
  ])
  const [page = '', id = ''] = $derived(route.parts)
  const all = $derived(fleet.value)
  const keyCheckIntervalMs = 60_000

  void session.start()

  $effect(() => {
    if (session.state !== 'in') return
    const stop = fleet.watch()
    cluster.watch()
    void session.renewKey()
    const keyTimer = setInterval(() => {
      if (!document.hidden) void session.renewKey()
    }, keyCheckIntervalMs)
    return () => {
      stop()
      clearInterval(keyTimer)
    }
  })
  // An expired or revoked session shows up as an authentication error on the next poll.
  $effect(() => {
    if (fleet.error?.kind === 'unauthentic') void session.refresh()
  })

  // On a phone, the current page's navigation link may be scrolled out of view.
  let navElement = $state<HTMLElement>()
  $effect(() => {
    void page
    navElement?.querySelector('[aria-current]')?.scrollIntoView({ block: 'nearest', inline: 'nearest' })
  })
</script>

<svelte:head><title>{nav.find((n) => n.of.includes(page))?.name ?? t.nav.overview} · {t.product}</title></svelte:head>
<svelte:window onhashchange={session.openLink} />
<svelte:document onclick={route.onLinkClick} />

{#if session.state === 'loading'}
  <main class="page">
    <Progress label={t.loading} />
    {#if session.error}<p class="quiet">{session.error}</p>{/if}
  </main>
{:else if session.state === 'out' || session.link}
  <SignIn />
{:else}
  <a class="skip" href="#main">{t.skip}</a>
  <header>
    <nav bind:this={navElement} aria-label={t.menu}>
      {#each nav as n (n.to)}
        <a href={n.to} aria-current={n.of.includes(page) ? 'page' : undefined}>{n.name}</a>
      {/each}
    </nav>
    <Settings />
  </header>
  <main id="main" class="page" tabindex="-1">
    <Notices />
    {#if !all}
      {#if !fleet.error}<Progress label={t.loading} />{/if}
    {:else if page === ''}
      <Overview f={all} />
    {:else if page === 'cells' && id}
      {#key id}<Cell f={all} {id} />{/key}
    {:else if page === 'workspaces' && id}
      {#key id}<Workspace f={all} {id} />{/key}
    {:else if page === 'workspaces'}
      <Workspaces f={all} />
    {:else if page === 'moves'}
      <Moves f={all} />
    {:else if page === 'events'}
      <Events f={all} />
    {:else if page === 'control'}
      <Control />
    {:else if page === 'audit'}
      <Audit />
    {:else}
      <h1 tabindex="-1">{t.noPage}</h1>
      <p><a href="/">{t.nav.overview}</a></p>
    {/if}
  </main>
  {#if change.action}<Change action={change.action} />{/if}
{/if}
<Toasts />

<style>
  header {
    position: sticky;
    z-index: 1;
    top: 0;
    display: flex;
    align-items: center;
    gap: var(--s2);
    padding: 0 var(--s4);
    border-bottom: 1px solid var(--line);
    background: var(--side);
  }

  nav {
    display: flex;
    flex: 1;
    gap: var(--s1);
    min-width: 0;
    overflow-x: auto;
  }

  nav a {
    padding: var(--s3);
    border-bottom: 2px solid transparent;
    color: var(--quiet);
    font-weight: 550;
    text-decoration: none;
    white-space: nowrap;
  }

  nav a:focus-visible {
    outline-offset: -4px;
  }

  nav a:hover {
    color: var(--text);
  }

  nav a[aria-current] {
    border-color: var(--accent);
    color: var(--text);
  }

  .page {
    width: min(76rem, 100%);
    margin: 0 auto;
    padding: var(--s6) var(--s4) var(--s8);
  }

  .skip {
    position: absolute;
    z-index: 2;
    inset: 0 auto auto 0;
    padding: var(--s2) var(--s4);
    background: var(--raised);
    transform: translateY(-100%);
  }

  .skip:focus {
    transform: none;
  }

  @media (max-width: 40rem) {
    header {
      padding: 0 var(--s1);
    }

    .page {
      padding-top: var(--s4);
    }
  }
</style>
