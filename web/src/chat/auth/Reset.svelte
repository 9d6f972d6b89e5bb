<script lang="ts">
  import { post, preview, workspaceOf, type AuthResult, type AuthWorkspace } from './api'
  import DeadLink from './DeadLink.svelte'
  import Form from './Form.svelte'
  import Loading from './Loading.svelte'
  import PasswordField from './PasswordField.svelte'
  import { s } from './strings'

  interface Props {
    token: string
    onresult: (workspace: string, result: AuthResult) => Promise<void>
  }

  let { token, onresult }: Props = $props()
  const workspace = $derived(workspaceOf(token))
  let password = $state('')

  const load = () => preview<{ workspace: AuthWorkspace; name: string; email?: string }>('reset', token)
  const complete = async () => onresult(workspace, await post(workspace, 'reset/complete', { token, password }))
</script>

<Loading {load}>
  {#snippet children(reset)}
    {#if reset}
      {const login = $derived(reset.email ?? reset.name)}
      <h1>{s.choosePassword}</h1>
      <p>{s.resetFor(login, reset.workspace.name)}</p>
      <Form action={s.setPassword} onsubmit={complete}>
        {#snippet children(errorOf)}
          <PasswordField
            label={s.newPassword}
            fresh
            username={login}
            error={errorOf('password')}
            bind:value={password}
          />
        {/snippet}
      </Form>
    {:else}
      <DeadLink {workspace} {...s.deadReset} />
    {/if}
  {/snippet}
</Loading>
