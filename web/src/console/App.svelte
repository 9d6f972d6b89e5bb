<script lang="ts">
  import Notice from '../ui/Notice.svelte'
  import Progress from '../ui/Progress.svelte'
  import Toasts from '../ui/Toasts.svelte'
  import { client } from './api/client'
  import { change } from './model/change.svelte'
  import { alertsOf, fleet, type Alert } from './model/fleet.svelte'
  import { route } from './model/route.svelte'
  import { session } from './model/session.svelte'
  import Audit from './pages/Audit.svelte'
  import Cell from './pages/Cell.svelte'
  import Control from './pages/Control.svelte'
  import Moves from './pages/Moves.svelte'
  import Overview from './pages/Overview.svelte'
  import SignIn from './pages/SignIn.svelte'
  import Workspace from './pages/Workspace.svelte'
  import Workspaces from './pages/Workspaces.svelte'
  import Change from './parts/Change.svelte'
  import Settings from './parts/Settings.svelte'
  import { words } from './strings/words.svelte'

  const { t, f } = $derived(words)
  const nav = $derived([
    { to: '/', name: t.nav.overview, of: ['', 'cells'] },
    { to: '/workspaces', name: t.nav.workspaces, of: ['workspaces'] },
    { to: '/moves', name: t.nav.moves, of: ['moves'] },
    { to: '/control', name: t.nav.control, of: ['control'] },
    { to: '/audit', name: t.nav.audit, of: ['audit'] },
  ])
  const [page = '', id = ''] = $derived(route.parts)
  const all = $derived(fleet.value)
  const alerts = $derived(all && !fleet.old && !fleet.trouble ? alertsOf(all) : [])
  const keyMs = 60_000

  void session.begin()

  $effect(() => {
    if (session.state !== 'in') return
    const stop = fleet.follow()
    void session.keep()
    const keep = setInterval(() => {
      if (!document.hidden) void session.keep()
    }, keyMs)
    return () => {
      stop()
      clearInterval(keep)
    }
  })
  // An expired or revoked session shows up as an authentication error on the next poll.
  $effect(() => {
    if (fleet.trouble?.kind === 'unauthentic') void session.look()
  })

  // On a phone, the current page's navigation link may be scrolled out of view.
  let way = $state<HTMLElement>()
  $effect(() => {
    void page
    way?.querySelector('[aria-current]')?.scrollIntoView({ block: 'nearest', inline: 'nearest' })
  })

  const says = (a: Alert) =>
    ({
      unseen: () => t.state.unseenRegion(a.of),
      node: () => t.state.node(a.of),
      silent: () => t.state.silent(a.of),
      trouble: () => t.state.trouble(a.count),
      halted: () => t.state.halted(a.of),
      drained: () => t.state.drained(a.of, a.count),
    })[a.kind]()
</script>

<svelte:head><title>{nav.find((n) => n.of.includes(page))?.name ?? t.nav.overview} · {t.product}</title></svelte:head>
<svelte:document onclick={route.follow} />

{#if session.state === 'looking'}
  <main class="page">
    <Progress label={t.loading} />
    {#if session.trouble}<p class="quiet">{session.trouble}</p>{/if}
  </main>
{:else if session.state === 'out' || session.link}
  <SignIn />
{:else}
  <a class="skip" href="#main">{t.skip}</a>
  <header>
    <nav bind:this={way} aria-label={t.menu}>
      {#each nav as n (n.to)}
        <a href={n.to} aria-current={n.of.includes(page) ? 'page' : undefined}>{n.name}</a>
      {/each}
    </nav>
    <Settings />
  </header>
  <main id="main" class="page" tabindex="-1">
    {#if fleet.trouble || fleet.old || client.elsewhere || alerts.length}
      <div class="notices">
        {#if fleet.trouble?.kind === 'unreachable'}
          <Notice kind="bad">{t.state.lost} {fleet.at ? t.state.asOf(f.exact(fleet.at * 1000)) : ''}</Notice>
        {:else if fleet.trouble}
          <Notice kind="bad">{fleet.trouble.message}</Notice>
        {:else if fleet.old}
          <Notice kind="bad">{t.state.noLeader(all?.node ?? '')}</Notice>
        {:else if client.elsewhere}
          <Notice kind="warn">{t.state.elsewhere(all?.node ?? '')}</Notice>
        {/if}
        {#each alerts as a (a.kind + a.of)}
          <Notice kind={a.kind === 'drained' ? 'info' : 'warn'}>
            {says(a)}
            {#if a.to && a.to !== route.path}<a href={a.to}>{t.state.look}</a>{/if}
          </Notice>
        {/each}
      </div>
    {/if}
    {#if !all}
      {#if !fleet.trouble}<Progress label={t.loading} />{/if}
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

  .notices {
    display: grid;
    gap: var(--s2);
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
