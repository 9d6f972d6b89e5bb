<script lang="ts">
  import Button from '../../../ui/Button.svelte'
  import Checkbox from '../../../ui/Checkbox.svelte'
  import CopyField from '../../../ui/CopyField.svelte'
  import Field from '../../../ui/Field.svelte'
  import Notice from '../../../ui/Notice.svelte'
  import { toast } from '../../../ui/toasts.svelte'
  import type { Problem, Workspace } from '../../model/types'
  import { getNavigation } from '../../navigation.svelte'
  import { t } from '../../t'
  import { a } from '../strings'
  import { removeProvider, setProvider, type Provider } from './api'
  import Unsaved from '../Unsaved.svelte'

  interface Props {
    workspace: Workspace
    settings: Provider
    onchange: () => Promise<void>
  }

  /** The settings of the OpenID Connect provider. */
  let { workspace, settings, onchange }: Props = $props()
  const nav = getNavigation()

  // The user can overwrite these values, and they reset when the settings reload.
  let issuer = $derived(settings.issuer)
  let clientId = $derived(settings.client_id)
  let label = $derived(settings.label)
  let domains = $derived(settings.join_domains?.join(', ') ?? '')
  let trust = $derived(settings.trust_addresses)
  let skipCheck = $state(false)
  let secret = $state('')
  let busy = $state(false)
  let problem = $state.raw<Problem>()

  const disabled = $derived(!workspace.me.owner)
  const keepsSecret = $derived(settings.has_secret && issuer === settings.issuer && clientId === settings.client_id)
  const changed = $derived(
    secret !== '' ||
      String([issuer, clientId, label, domains, trust]) !==
        String([
          settings.issuer,
          settings.client_id,
          settings.label,
          settings.join_domains?.join(', '),
          settings.trust_addresses,
        ]),
  )
  const fields = ['issuer', 'client_id', 'client_secret', 'label', 'join_domains']
  const errorOf = (field: string) => (problem?.field === field ? problem.message : undefined)

  async function save(event: SubmitEvent) {
    event.preventDefault()
    busy = true
    problem = undefined
    try {
      await setProvider(workspace, {
        issuer: issuer.trim(),
        client_id: clientId.trim(),
        client_secret: secret.trim() || undefined,
        label: label.trim(),
        join_domains: domains.match(/[^\s,;]+/g) ?? [],
        trust_addresses: trust,
        skip_check: skipCheck || undefined,
      })
      secret = ''
      skipCheck = false
      await onchange()
      toast(a.saved)
    } catch (err) {
      problem = err as Problem
    } finally {
      busy = false
    }
  }

  function resolveLinks(links: 'keep' | 'drop') {
    const { issuer, client_id, label, join_domains, trust_addresses } = settings
    const change = { issuer, client_id, label, join_domains, trust_addresses, links, skip_check: true }
    const run = () => setProvider(workspace, change).then(onchange)
    nav.confirm({ title: a.links[links], text: a.confirmLinks[links], action: a.links[links], run })
  }

  function remove() {
    const run = () => removeProvider(workspace).then(onchange)
    nav.confirm({ title: a.removeProvider, text: a.confirmRemoveProvider, action: a.removeProvider, run })
  }
</script>

{#if settings.stale_links > 0}
  <Notice kind="warn">{a.staleLinks(settings.stale_links)}</Notice>
  {#if !disabled}
    <div>
      <Button onclick={() => resolveLinks('keep')}>{a.links.keep}</Button>
      <Button onclick={() => resolveLinks('drop')}>{a.links.drop}</Button>
    </div>
  {/if}
{/if}
<CopyField label={a.redirectUri} value={location.origin + settings.redirect_path} hint={a.redirectUriHint} />
<form onsubmit={save}>
  <Field
    label={a.issuer}
    inputmode="url"
    placeholder="https://accounts.google.com"
    required
    {disabled}
    error={errorOf('issuer')}
    bind:value={issuer}
  />
  <Field label={a.clientId} required {disabled} error={errorOf('client_id')} bind:value={clientId} />
  <Field
    label={a.clientSecret}
    type="password"
    autocomplete="new-password"
    hint={keepsSecret ? a.secretStored : a.secretOptional}
    {disabled}
    error={errorOf('client_secret')}
    bind:value={secret}
  />
  {#if skipCheck || errorOf('client_secret')}<Checkbox label={a.skipCheck} bind:checked={skipCheck} />{/if}
  <Field
    label={a.providerName}
    hint={a.providerNameHint}
    maxlength={40}
    {disabled}
    error={errorOf('label')}
    bind:value={label}
  />
  <Field
    label={a.joinDomains}
    hint={a.joinDomainsHint}
    {disabled}
    error={errorOf('join_domains')}
    bind:value={domains}
  />
  <Checkbox label={a.trustAddresses} hint={a.trustAddressesHint} {disabled} bind:checked={trust} />
  {#if problem && !fields.includes(problem.field ?? '')}<Notice kind="bad">{problem.message}</Notice>{/if}
  {#if !disabled}
    <div>
      <Button type="submit" kind="primary" {busy}>{busy ? a.checkingProvider : t.save}</Button>
      {#if settings.configured}<Button kind="danger" onclick={remove}>{a.removeProvider}</Button>{/if}
    </div>
  {/if}
  {#if changed}<Unsaved submit />{/if}
</form>

<style>
  form {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: var(--s4);
  }

  div {
    display: flex;
    flex-wrap: wrap;
    gap: var(--s2);
  }
</style>
