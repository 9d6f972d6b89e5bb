<script lang="ts">
  import Notice from '../../../ui/Notice.svelte'
  import Switch from '../../../ui/Switch.svelte'
  import { toast } from '../../../ui/toasts.svelte'
  import type { Problem, Workspace } from '../../model/types'
  import { getNavigation } from '../../navigation.svelte'
  import Loaded from '../Loaded.svelte'
  import { loaded } from '../resource.svelte'
  import Section from '../Section.svelte'
  import { a } from '../strings'
  import { getPolicy, getProvider, setPolicy, type Policy } from './api'
  import ProviderForm from './ProviderForm.svelte'

  let { workspace }: { workspace: Workspace } = $props()
  const nav = getNavigation()

  const policy = loaded(() => getPolicy(workspace))
  const provider = loaded(() => getProvider(workspace))
  const { owner } = $derived(workspace.me)

  /** Asks for confirmation, with the number of sessions that the change would end. */
  async function change(rule: keyof Policy, on: boolean) {
    // Read the policy again, so that saving one rule does not revert another owner's change to the other.
    const wanted = async () => ({ ...(await getPolicy(workspace)), [rule]: on })
    async function run() {
      const next = await wanted()
      await setPolicy(workspace, next)
      policy.value = next
      toast(a.saved)
    }
    try {
      const ended = await setPolicy(workspace, await wanted(), true)
      const { label, enable, disable } = a.rules[rule]
      const text = on ? `${enable} ${a.endsSessions(ended)}` : disable
      nav.confirm({ title: label, text, action: on ? a.turnOn : a.turnOff, run })
    } catch (err) {
      toast((err as Problem).message, { bad: true })
    }
  }
</script>

{#if !owner}<Notice>{a.ownersOnly}</Notice>{/if}
<Section title={a.requirements}>
  <Loaded resource={policy}>
    {#snippet children(rules)}
      {#each ['require_second_factor', 'require_sso'] as const as rule (rule)}
        {const unavailable = $derived(rule === 'require_sso' && !rules[rule] && !provider.value?.configured)}
        <Switch
          label={a.rules[rule].label}
          hint={unavailable ? a.needsProvider : a.rules[rule].hint}
          checked={rules[rule]}
          disabled={!owner || unavailable}
          onchange={(on) => change(rule, on)}
        />
      {/each}
    {/snippet}
  </Loaded>
</Section>
<Section title={a.sso} hint={a.ssoHint}>
  <Loaded resource={provider}>
    {#snippet children(settings)}
      <ProviderForm {workspace} {settings} onchange={provider.load} />
    {/snippet}
  </Loaded>
</Section>
