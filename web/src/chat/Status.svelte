<script lang="ts">
  import Button from '../ui/Button.svelte'
  import Notice from '../ui/Notice.svelte'
  import { told } from '../ui/toasts.svelte'
  import { getDesk } from './desk.svelte'
  import type { Workspace } from './model/types'
  import { preferences } from './preferences.svelte'
  import { t } from './t'

  /** Banners for the connection status and the notification prompt. The model reports only outages longer than 3 s. */
  let { workspace }: { workspace: Workspace } = $props()
  const desk = getDesk()
  const waiting = $derived(workspace.waiting.length)

  function notify(on: boolean) {
    desk.missed = false
    told(preferences.notify(on))
  }
</script>

{#if workspace.status === 'reconnecting' || workspace.status === 'offline' || workspace.status === 'signedout'}
  <div>
    <Notice kind="warn">
      {#if workspace.status === 'offline'}{t.offline}
      {:else if workspace.status === 'reconnecting'}{t.reconnecting}
      {:else}{t.signedOut}{/if}
      {#if waiting > 0 && workspace.status !== 'signedout'}{t.waiting(waiting)}{/if}
    </Notice>
  </div>
{:else if desk.missed}
  <div>
    <Notice>
      {t.missed}
      {#snippet actions()}
        <Button small onclick={() => notify(true)}>{t.tellMe}</Button>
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
