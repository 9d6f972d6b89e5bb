<script lang="ts">
  import Button from '../ui/Button.svelte'
  import Notice from '../ui/Notice.svelte'
  import Progress from '../ui/Progress.svelte'
  import { arrive, currentPath, goTo } from './auth/location'
  import Card from './Card.svelte'
  import { getNavigation } from './navigation.svelte'
  import { t } from './t'

  /** Previews a sign-in link. The link is redeemed only when the user clicks the button. */
  let { link }: { link: string } = $props()
  const nav = getNavigation()

  let problem = $state('')
  let busy = $state(false)
  let attempt = $state(0)

  const invitation = $derived.by(() => {
    void attempt
    return nav.app.previewLink(link)
  })

  async function enter() {
    busy = true
    problem = ''
    try {
      arrive(await nav.app.signIn(link))
    } catch (err) {
      problem = err instanceof Error ? err.message : String(err)
    } finally {
      busy = false
    }
  }
</script>

<svelte:head><title>{t.signIn} · Parley</title></svelte:head>

<Card>
  {#await invitation}
    <h1>{t.signIn}</h1>
    <Progress label={t.loading} />
  {:then { workspace, user }}
    <h1 dir="auto">{workspace.name}</h1>
    <p>
      {t.invitedAs} <strong><bdi>{user.displayName || user.name}</bdi></strong>
      <span>(<bdi>@{user.name}</bdi>)</span>
    </p>
    {#if problem}<Notice kind="bad">{problem}</Notice>{/if}
    <Button kind="primary" {busy} onclick={enter}>{t.enter(workspace.name)}</Button>
    <p class="hint">{t.linkOnce}</p>
  {:catch err}
    <h1>{t.linkInvalid}</h1>
    <p>{err instanceof Error ? err.message : String(err)}</p>
    <p class="hint">{t.linkNew}</p>
    <div class="buttons">
      <Button onclick={() => attempt++}>{t.tryAgain}</Button>
      <Button kind="plain" onclick={() => goTo(currentPath(), { replace: true })}>
        {nav.app.workspaces.length > 0 ? t.toMyWorkspaces : t.signIn}
      </Button>
    </div>
  {/await}
</Card>

<style>
  .hint,
  span {
    color: var(--quiet);
  }

  .hint {
    font-size: var(--small);
  }

  .buttons {
    display: flex;
    gap: var(--s2);
  }
</style>
