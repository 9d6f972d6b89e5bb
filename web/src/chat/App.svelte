<script lang="ts">
  import { onMount } from 'svelte'
  import Progress from '../ui/Progress.svelte'
  import Toasts from '../ui/Toasts.svelte'
  import { Navigation, setNavigation } from './navigation.svelte'
  import type { App } from './model/types'
  import Shell from './Shell.svelte'
  import SignIn from './SignIn.svelte'
  import { t } from './t'
  import Welcome from './Welcome.svelte'

  let { app }: { app: App } = $props()

  // The model never changes during the lifetime of the page.
  // svelte-ignore state_referenced_locally
  const nav = new Navigation(app)
  setNavigation(nav)
  onMount(nav.listen)

  /** Reads the sign-in link from the URL fragment, which browsers never send to a server. */
  const linkIn = () => /^#in=(.+)/.exec(location.hash)?.[1] ?? ''
  let link = $state(linkIn())

  function signedIn() {
    link = ''
    history.replaceState(history.state, '', location.pathname + location.search)
  }
</script>

<svelte:window onhashchange={() => (link = linkIn())} />

{#if link}
  {#key link}<SignIn {link} onleave={signedIn} />{/key}
{:else if !app.ready}
  <div class="wait"><Progress label={t.loading} /></div>
{:else if app.workspaces.length === 0}
  <Welcome />
{:else}
  <Shell />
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
