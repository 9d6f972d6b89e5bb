<script lang="ts">
  import Field from '../../ui/Field.svelte'
  import Notice from '../../ui/Notice.svelte'
  import type { Workspace } from '../model/types'
  import Form from './Form.svelte'
  import { s } from './strings'

  /** Confirms the code of `parley login`. The user types it, so that one click on a forged link is not enough. */
  let { workspace }: { workspace: Workspace } = $props()
  let code = $state('')
  let confirmed = $state(false)

  async function confirm() {
    await workspace.api.call('PUT', '/api/v1/terminal_login', { body: { code } })
    confirmed = true
  }
</script>

<h1>{s.terminalTitle}</h1>
{#if confirmed}
  <Notice>{s.terminalDone}</Notice>
{:else}
  <p>{s.terminalHelp(workspace.me.label, workspace.name)}</p>
  <Notice kind="warn">{s.terminalWarning}</Notice>
  <Form action={s.terminalConfirm} onsubmit={confirm}>
    {#snippet children(errorOf)}
      <Field
        label={s.terminalCode}
        name="code"
        placeholder="XXXX-XXXX-XXXX"
        autocapitalize="characters"
        spellcheck={false}
        dir="ltr"
        required
        error={errorOf('code')}
        bind:value={code}
      />
    {/snippet}
  </Form>
{/if}
