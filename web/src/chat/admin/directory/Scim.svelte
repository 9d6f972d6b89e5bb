<script lang="ts">
  import Button from '../../../ui/Button.svelte'
  import CopyField from '../../../ui/CopyField.svelte'
  import Notice from '../../../ui/Notice.svelte'
  import { toast } from '../../../ui/toasts.svelte'
  import type { Problem, Workspace } from '../../model/types'
  import { getNavigation } from '../../navigation.svelte'
  import { formatShort } from '../../time'
  import Loaded from '../Loaded.svelte'
  import { loaded } from '../resource.svelte'
  import Secrets, { type Revealed } from '../Secrets.svelte'
  import Section from '../Section.svelte'
  import { a } from '../strings'
  import Summary from '../Summary.svelte'
  import { s } from './Scim.strings'

  interface Status {
    enabled: boolean
    created_ts?: string
    created_by?: string
    users: number
    groups: number
  }

  let { workspace, onchange }: { workspace: Workspace; onchange: () => void } = $props()
  const nav = getNavigation()

  const path = '/api/v1/admin/scim'
  const status = loaded(() => workspace.api.get<Status>(path))
  const url = $derived({ label: s.url, value: `${location.origin}/scim/v2`, hint: s.urlHint })
  let revealed = $state.raw<Revealed>()
  let busy = $state(false)

  const creation = ({ created_by, created_ts }: Status) =>
    created_ts && a.created(formatShort(Date.parse(created_ts)), created_by ? workspace.user(created_by).label : '')

  async function issue() {
    const { token } = await workspace.api.call<{ token: string }>('POST', `${path}/token`, { idempotent: false })
    revealed = { title: s.title, text: s.copyNow, secrets: [url, { label: s.token, value: token, hint: s.tokenHint }] }
    void status.load()
    onchange()
  }

  async function create() {
    busy = true
    try {
      await issue()
    } catch (err) {
      toast((err as Problem).message, { bad: true })
    } finally {
      busy = false
    }
  }

  function replace() {
    nav.confirm({ title: s.replace, text: s.replaceText, action: s.replace, run: issue })
  }

  function revoke() {
    async function run() {
      await workspace.api.call('DELETE', `${path}/token`)
      await status.load()
      onchange()
    }
    nav.confirm({ title: s.revoke, text: s.revokeText, action: s.revoke, run })
  }
</script>

<Section title={s.title} hint={s.hint}>
  <Loaded resource={status}>
    {#snippet children(current)}
      {#if !current.enabled && current.users > 0}<Notice kind="warn">{s.stopped}</Notice>{/if}
      <CopyField {...url} />
      <Summary
        title={current.enabled ? s.enabled : s.disabled}
        details={[creation(current), s.totals(current.users, current.groups)]}
      />
      {#if workspace.me.owner}
        <div>
          <Button {busy} onclick={current.enabled ? replace : create}>{current.enabled ? s.replace : s.create}</Button>
          {#if current.enabled}<Button kind="danger" onclick={revoke}>{s.revoke}</Button>{/if}
        </div>
      {/if}
    {/snippet}
  </Loaded>
</Section>
{#if revealed}<Secrets {revealed} onclose={() => (revealed = undefined)} />{/if}

<style>
  div {
    display: flex;
    flex-wrap: wrap;
    gap: var(--s2);
  }
</style>
