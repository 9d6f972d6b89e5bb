<script lang="ts">
  import { onMount, untrack } from 'svelte'
  import Button from '../ui/Button.svelte'
  import Progress from '../ui/Progress.svelte'
  import Toasts from '../ui/Toasts.svelte'
  import { arrive, isNamed, screenOf } from './auth/location'
  import Card from './Card.svelte'
  import { Navigation, setNavigation } from './navigation.svelte'
  import type { App } from './model/types'
  import { maintainPush } from './notifications'
  import { hasShare } from './share/storage'
  import Shell from './Shell.svelte'
  import SignIn from './SignIn.svelte'
  import { t } from './t'

  let { app }: { app: App } = $props()

  let sharing = $state(false)
  void hasShare().then((found) => (sharing = found))

  // The model never changes during the lifetime of the page.
  // svelte-ignore state_referenced_locally
  const nav = new Navigation(app)
  setNavigation(nav)
  onMount(nav.listen)

  // A change of the fragment is also a visit.
  const screen = $derived.by(() => {
    void nav.visit
    return screenOf(new URL(location.href))
  })
  const secret = $derived(screen && 'secret' in screen ? screen.secret : '')

  /** The workspace that the URL names, or the default one, if this browser has signed in to it. */
  const workspace = $derived(
    nav.workspace && (!nav.route.slug || isNamed(nav.workspace, nav.route.slug)) ? nav.workspace : undefined,
  )
  const ended = $derived(workspace?.status === 'signedout' ? workspace : undefined)
  $effect(() => {
    if (ended) maintainPush(ended)
  })

  // After the user signs out of one workspace, show another instead of the sign-in page.
  let shownId = ''
  $effect.pre(() => {
    const other = !workspace && shownId && !app.workspace(shownId) ? nav.workspace : undefined
    shownId = workspace?.id ?? ''
    if (other) untrack(() => arrive(other))
  })
</script>

{#snippet unavailable(err: unknown)}
  <Card>
    <h1>{t.signIn}</h1>
    <p>{err instanceof Error ? err.message : String(err)}</p>
    <Button kind="primary" onclick={() => location.reload()}>{t.tryAgain}</Button>
  </Card>
{/snippet}

{#if screen?.kind === 'in'}
  {#key secret}<SignIn link={secret} />{/key}
{:else if screen?.kind === 'setup'}
  {#await import('./setup/Setup.svelte') then { default: Setup }}
    {#key secret}<Setup {secret} />{/key}
  {:catch err}{@render unavailable(err)}{/await}
{:else if !app.ready}
  <div class="wait"><Progress label={t.loading} /></div>
{:else if screen || !workspace || ended}
  {#await import('./auth/Auth.svelte') then { default: Auth }}
    {#key secret}<Auth {screen} {ended} />{/key}
  {:catch err}{@render unavailable(err)}{/await}
{:else}
  <Shell />
  {#if sharing}
    {#await import('./share/Share.svelte') then { default: Share }}
      <Share current={workspace} onclose={() => (sharing = false)} />
    {/await}
  {/if}
{/if}
<Toasts />

<style>
  .wait {
    max-width: 16rem;
    margin: 40dvh auto 0;
    /* Delay the progress bar so that it does not flash on fast loads. */
    animation: late 400ms;
  }

  @keyframes late {
    0%,
    99% {
      opacity: 0;
    }
  }
</style>
