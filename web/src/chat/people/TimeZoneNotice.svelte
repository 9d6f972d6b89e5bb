<script lang="ts">
  import { untrack } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import { bundledStrings } from '../../ui/language.svelte'
  import Notice from '../../ui/Notice.svelte'
  import { toastOnError } from '../../ui/toasts.svelte'
  import { browserTimeZone } from '../model/time-zone.svelte'
  import type { Workspace } from '../model/types'
  import { clocksDiffer, initializeTimeZone } from './time-zone'

  /** Gives a new profile this device's time zone, and offers to update a profile whose zone differs. */
  let { workspace }: { workspace: Workspace } = $props()

  const s = bundledStrings(
    {
      differs: (device: string, profile: string) =>
        `This device uses ${device} time, but Parley uses your profile’s ${profile} time.`,
      update: 'Update time zone',
      keep: 'Keep',
    },
    {
      differs: (device: string, profile: string) =>
        `Dieses Gerät nutzt die Zeitzone ${device}, Parley aber die deines Profils, ${profile}.`,
      update: 'Zeitzone anpassen',
      keep: 'Beibehalten',
    },
  )

  const storageKey = `parley.timeZones.${untrack(() => workspace.id)}`
  const profile = $derived(workspace.me.timeZone)
  const online = $derived(workspace.status === 'online')
  let device = $state(browserTimeZone())
  let dismissed = $state(localStorage.getItem(storageKey))
  const zones = $derived(`${profile} ${device}`)
  const city = (zone: string) => zone.replace(/.*\//, '').replaceAll('_', ' ')

  $effect(() => {
    // After an error, the next connection or the first reminder sets the zone.
    if (online && !profile) untrack(() => initializeTimeZone(workspace, device)).catch(() => undefined)
  })

  function keep() {
    dismissed = zones
    localStorage.setItem(storageKey, zones)
  }
</script>

<svelte:document onvisibilitychange={() => (device = browserTimeZone())} />

{#if online && profile && profile !== device && dismissed !== zones && clocksDiffer(profile, device)}
  <div>
    <Notice>
      {s.differs(city(device), city(profile))}
      {#snippet actions()}
        <Button small onclick={() => toastOnError(workspace.account.updateProfile({ timeZone: device }))}>
          {s.update}
        </Button>
        <Button small kind="plain" onclick={keep}>{s.keep}</Button>
      {/snippet}
    </Notice>
  </div>
{/if}

<style>
  div {
    padding: var(--s2);
    font-size: var(--small);
  }

  /* In the narrow sidebar, the icon would take a line of its own. */
  div :global(svg) {
    display: none;
  }
</style>
