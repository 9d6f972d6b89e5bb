<script lang="ts">
  import Button from '../../ui/Button.svelte'
  import Notice from '../../ui/Notice.svelte'
  import Progress from '../../ui/Progress.svelte'
  import { session } from '../model/session.svelte'
  import { i18n } from '../strings/i18n.svelte'

  /** The sign-in page. Opening a link only previews it; clicking the button redeems it. */
  const { t, f } = $derived(i18n)
  const link = $derived(session.link)
  let busy = $state(false)

  async function signIn() {
    busy = true
    await session.signIn()
    busy = false
  }
</script>

<main>
  <h1>{t.signIn.title}</h1>
  {#if link?.info}
    <p>{t.signIn.as(link.info.operator?.name ?? '')}</p>
    <p class="quiet">
      {t.signIn.permissions(t.rights(link.info.operator?.scopes))}. {t.signIn.until(f.when(link.info.expiresUs))}
    </p>
    {#if link.error}<Notice kind="bad">{link.error}</Notice>{:else if busy && session.error}
      <p class="quiet">{session.error}</p>
    {/if}
    <Button kind="primary" {busy} onclick={signIn}>{t.signIn.button}</Button>
  {:else if link && !link.error}
    <Progress label={t.loading} />
    {#if session.error}<p class="quiet">{session.error}</p>{/if}
  {:else}
    {#if link?.error}
      <Notice kind="bad">{link.error}</Notice>
    {/if}
    <p>{t.signIn.how}</p>
    <pre><code>parley console</code></pre>
    {#if session.state === 'in'}<Button onclick={() => (session.link = undefined)}>{t.nav.overview}</Button>{/if}
  {/if}
</main>

<style>
  main {
    display: grid;
    align-content: center;
    justify-items: start;
    gap: var(--s4);
    width: min(28rem, 100%);
    min-height: 100dvh;
    margin: auto;
    padding: var(--s6) var(--s4) 18dvh;
    overflow-wrap: anywhere;
  }

  pre {
    margin: 0;
    padding: var(--s3) var(--s4);
    border: 1px solid var(--line);
    border-radius: var(--round);
    background: var(--side);
  }
</style>
