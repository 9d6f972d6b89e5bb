<script lang="ts">
  import Button from '../ui/Button.svelte'
  import Notice from '../ui/Notice.svelte'
  import { toastOnError } from '../ui/toasts.svelte'
  import Locked from './Locked.svelte'
  import { getNavigation } from './navigation.svelte'
  import type { Workspace } from './model/types'
  import { declineNotifications, enableNotifications } from './notifications'
  import { t } from './t'
  import { version } from './version.svelte'

  /** Banners for the connection status, a locked workspace and the notification prompt. */
  let { workspace }: { workspace: Workspace } = $props()
  const nav = getNavigation()
  const waiting = $derived(workspace.unsent.filter((m) => m.state === 'sending').length)
  const failed = $derived(workspace.unsent.filter((m) => m.state === 'failed').length)
  const recovery = $derived(workspace.recovery)

  $effect(() => void recovery?.load().catch(() => undefined))

  function notify(on: boolean) {
    if (on && nav.missed) toastOnError(enableNotifications(nav.missed))
    else declineNotifications()
    nav.missed = undefined
  }
</script>

{#if failed > 0 && nav.route.view !== 'drafts'}
  {#await import('./feeds/FailedNotice.svelte') then { default: FailedNotice }}
    <div><FailedNotice count={failed} /></div>
  {/await}
{/if}
{#if workspace.me.owner && !nav.route.admin}
  {#await import('./admin/directory/ReviewNotice.svelte') then { default: ReviewNotice }}
    <ReviewNotice {workspace} />
  {:catch}<!-- The notice appears after the next reload. -->
  {/await}
{/if}
{#if workspace.status === 'reconnecting' || workspace.status === 'offline'}
  <div>
    <Notice kind="warn">
      {#if workspace.status === 'offline'}{t.offline}
      {:else if workspace.outage}{t.outage(workspace.outage)}
      {:else}{t.reconnecting}{/if}
      {#if waiting > 0}{t.waiting(waiting)}{/if}
    </Notice>
  </div>
{:else if recovery?.unreviewed}
  <div><Locked loss={recovery.unreviewed} onunlock={() => recovery.unlock()} /></div>
{:else if version.outdated}
  <div>
    <Notice>
      {t.newVersion}
      {#snippet actions()}<Button small onclick={() => location.reload()}>{t.reload}</Button>{/snippet}
    </Notice>
  </div>
{:else if nav.missed}
  <div>
    <Notice>
      {t.missed}
      {#snippet actions()}
        <Button small onclick={() => notify(true)}>{t.enableNotifications}</Button>
        <Button small kind="plain" onclick={() => notify(false)}>{t.noThanks}</Button>
      {/snippet}
    </Notice>
  </div>
{/if}

<style>
  div {
    padding: var(--s2) var(--s3) 0;
  }
</style>
