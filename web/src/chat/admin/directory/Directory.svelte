<script lang="ts">
  import Button from '../../../ui/Button.svelte'
  import Notice from '../../../ui/Notice.svelte'
  import Switch from '../../../ui/Switch.svelte'
  import type { Workspace } from '../../model/types'
  import { getNavigation } from '../../navigation.svelte'
  import { formatSeconds } from '../duration'
  import Loaded from '../Loaded.svelte'
  import { loaded } from '../resource.svelte'
  import Section from '../Section.svelte'
  import { a } from '../strings'
  import Summary from '../Summary.svelte'
  import { defaultIntervalSeconds, getSettings, removeConfig, saveConfig } from './api'
  import LdapForm from './LdapForm.svelte'
  import LdapSync from './LdapSync.svelte'
  import Review from './Review.svelte'
  import Scim from './Scim.svelte'
  import { d } from './strings'

  let { workspace }: { workspace: Workspace } = $props()
  const nav = getNavigation()

  const ldap = loaded(() => getSettings(workspace))
  const { owner } = $derived(workspace.me)
  let editing = $state(false)
  /** Counts the changes that can affect the review. */
  let changes = $state(0)
  let opener = $state<HTMLButtonElement>()

  function close() {
    editing = false
    opener?.focus()
  }

  async function setEnabled(enabled: boolean) {
    async function run() {
      // Read the settings again, so that this does not revert another owner's change.
      await saveConfig(workspace, { ...(await getSettings(workspace)).config, enabled })
      await ldap.load()
    }
    const text = enabled ? d.confirmEnable : d.confirmDisable
    nav.confirm({ title: d.enabled, text, action: enabled ? a.turnOn : a.turnOff, run })
  }

  function remove() {
    const run = () => removeConfig(workspace).then(ldap.load).then(close)
    nav.confirm({ title: d.remove, text: d.confirmDisable, action: d.remove, run })
  }
</script>

{#if !owner}<Notice>{a.ownersOnly}</Notice>{/if}
<Review {workspace} {changes} />
<Section title={d.ldap} hint={d.ldapHint}>
  {#snippet actions()}
    {#if owner && ldap.value}
      <Button bind:element={opener} aria-expanded={editing} onclick={() => (editing = !editing)}>
        {ldap.value.configured ? d.edit : d.setUp}
      </Button>
    {/if}
  {/snippet}
  <Loaded resource={ldap}>
    {#snippet children(settings)}
      {const config = $derived(settings.config)}
      {#if editing}
        <LdapForm {workspace} {settings} onsave={() => ldap.load().then(close)} oncancel={close} onremove={remove} />
      {:else if settings.configured}
        <Summary title={config.url ?? ''} details={[config.user_base_dn, config.group_base_dn]} />
        <Switch
          label={d.enabled}
          hint={config.enabled
            ? d.every(formatSeconds(config.interval_seconds ?? defaultIntervalSeconds))
            : d.dryRunFirst}
          checked={!!config.enabled}
          disabled={!owner}
          onchange={setEnabled}
        />
      {/if}
    {/snippet}
  </Loaded>
</Section>
{#if ldap.value?.configured && !editing}
  {#key ldap.value}<LdapSync {workspace} enabled={!!ldap.value.config.enabled} onfinish={() => changes++} />{/key}
{/if}
<Scim {workspace} onchange={() => changes++} />
