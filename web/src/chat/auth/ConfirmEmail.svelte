<script lang="ts">
  import Notice from '../../ui/Notice.svelte'
  import type { Workspace } from '../model/types'
  import Form from './Form.svelte'
  import { s } from './strings'

  /** Confirms an address with the link that was sent to it. The server checks that the link is for this address. */
  let { workspace, token, email }: { workspace: Workspace; token: string; email: string } = $props()
  let confirmed = $state(false)

  async function confirm() {
    await workspace.api.post('/api/v1/account/email/confirm', { token, email })
    confirmed = true
  }
</script>

<h1>{s.confirmTitle}</h1>
{#if confirmed}
  <Notice>{s.confirmDone(email)}</Notice>
{:else}
  <p>{s.confirmHelp(email, workspace.me.label, workspace.name)}</p>
  <Notice kind="warn">{s.confirmWarning}</Notice>
  <Form action={s.confirmAction} focus={false} onsubmit={confirm} />
{/if}
