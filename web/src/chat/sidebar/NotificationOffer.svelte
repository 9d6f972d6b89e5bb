<script lang="ts">
  import Button from '../../ui/Button.svelte'
  import Notice from '../../ui/Notice.svelte'
  import { toastOnError } from '../../ui/toasts.svelte'
  import type { Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { declineNotifications, enableNotifications, isUndecided } from '../notifications'
  import { t } from '../t'
  import { s } from './strings'

  /** Offers notifications before the user has missed one. */
  let { workspace }: { workspace: Workspace } = $props()
  const nav = getNavigation()

  let answered = $state(false)
  // The user can also decide in a dialog, or in the banner about a missed message.
  const shown = $derived(
    !answered && !nav.dialog && !nav.missed && workspace.status === 'online' && isUndecided(workspace),
  )

  function answer(on: boolean) {
    answered = true
    if (!on) return declineNotifications()
    toastOnError(enableNotifications(workspace))
    if (workspace.account.preferences.sound === undefined)
      toastOnError(workspace.account.setPreferences({ sound: true }))
  }
</script>

{#if shown}
  <div>
    <Notice>
      {s.offerNotifications}
      {#snippet actions()}
        <Button small onclick={() => answer(true)}>{t.enableNotifications}</Button>
        <Button small kind="plain" onclick={() => answer(false)}>{t.noThanks}</Button>
      {/snippet}
    </Notice>
  </div>
{/if}

<style>
  div {
    padding: var(--s2);
    font-size: var(--small);
  }

  div :global(svg) {
    display: none;
  }
</style>
