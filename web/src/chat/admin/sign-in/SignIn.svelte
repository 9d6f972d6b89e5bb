<script lang="ts">
  import Notice from '../../../ui/Notice.svelte'
  import Switch from '../../../ui/Switch.svelte'
  import { toast } from '../../../ui/toasts.svelte'
  import type { Problem, Workspace } from '../../model/types'
  import { getNavigation, type Confirmation } from '../../navigation.svelte'
  import Loaded from '../Loaded.svelte'
  import { loaded } from '../resource.svelte'
  import Section from '../Section.svelte'
  import { a } from '../strings'
  import { getPolicy, getProvider, setPolicy, type Policy } from './api'
  import ProviderForm from './ProviderForm.svelte'
  import SessionAge from './SessionAge.svelte'
  import { s } from './strings'

  let { workspace }: { workspace: Workspace } = $props()
  const nav = getNavigation()

  const policy = loaded(() => getPolicy(workspace))
  const provider = loaded(() => getProvider(workspace))
  const { owner } = $derived(workspace.me)

  /** Asks for confirmation, with the number of sessions that the change would end. */
  async function change(rules: Partial<Policy>, describe: (ended: number) => Omit<Confirmation, 'run'>) {
    // Read the policy again, so that saving one rule does not revert a concurrent change to another.
    const wanted = async () => ({ ...(await getPolicy(workspace)), ...rules })
    async function run() {
      const next = await wanted()
      await setPolicy(workspace, next)
      policy.value = next
      toast(a.saved)
    }
    try {
      const ended = await setPolicy(workspace, await wanted(), true)
      nav.confirm({ ...describe(ended), run })
    } catch (err) {
      toast((err as Problem).message, { bad: true })
    }
  }

  function setRule(rule: 'require_sso' | 'require_second_factor', on: boolean) {
    const { label, enable, disable } = a.rules[rule]
    return change({ [rule]: on }, (ended) => ({
      title: label,
      text: on ? `${enable} ${a.endsSessions(ended)}` : disable,
      action: on ? a.turnOn : a.turnOff,
    }))
  }

  function setMaxAge(seconds: number) {
    return change({ max_session_age_seconds: seconds }, (ended) => ({
      title: s.maxAge,
      text: `${ended ? a.endsSessions(ended) : ''} ${seconds ? s.confirmLimit : s.confirmNoLimit}`.trim(),
      action: seconds ? s.apply : s.remove,
    }))
  }
</script>

{#if policy.value}<SessionAge seconds={policy.value.max_session_age_seconds ?? 0} onchange={setMaxAge} />{/if}
<Section title={a.requirements}>
  {#if !owner}<Notice>{a.ownersOnly}</Notice>{/if}
  <Loaded resource={policy}>
    {#snippet children(rules)}
      {#each ['require_second_factor', 'require_sso'] as const as rule (rule)}
        {const unavailable = $derived(rule === 'require_sso' && !rules[rule] && !provider.value?.configured)}
        <Switch
          label={a.rules[rule].label}
          hint={unavailable ? a.needsProvider : a.rules[rule].hint}
          checked={rules[rule]}
          disabled={!owner || unavailable}
          onchange={(on) => setRule(rule, on)}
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
