<script lang="ts">
  import Field from '../../ui/Field.svelte'
  import { authInfo, post, preview, workspaceOf, type AuthResult } from './api'
  import DeadLink from './DeadLink.svelte'
  import Form from './Form.svelte'
  import Hint from './Hint.svelte'
  import Loading from './Loading.svelte'
  import PasswordField from './PasswordField.svelte'
  import SsoButton from './SsoButton.svelte'
  import { s } from './strings'

  interface Preview {
    state: 'pending' | 'used' | 'expired' | 'revoked'
    email?: string
    role?: 'owner' | 'admin' | 'member' | 'guest'
    invited_by?: string
    /** Set if the invitation claims an existing account. */
    name?: string
    display_name?: string
  }

  interface Props {
    token: string
    onresult: (workspace: string, result: AuthResult) => Promise<void>
  }

  let { token, onresult }: Props = $props()
  const workspace = $derived(workspaceOf(token))

  let email = $state('')
  let displayName = $state('')
  let name = $state('')
  let password = $state('')

  async function load() {
    const [info, invitation] = await Promise.all([authInfo(workspace), preview<Preview>('invitation', token)])
    email = invitation?.email ?? ''
    return { info, invitation }
  }

  async function accept() {
    const body = { token, email: email.trim(), name: name.trim().replace(/^@/, ''), display_name: displayName.trim() }
    await onresult(workspace, await post(workspace, 'invitation/accept', { ...body, password }))
  }
</script>

<Loading {load}>
  {#snippet children({ info, invitation })}
    {#if !info || !invitation}
      <DeadLink {workspace} {...s.deadInvitation.unknown} />
    {:else if invitation.state !== 'pending'}
      <DeadLink {workspace} {...s.deadInvitation[invitation.state]} />
    {:else}
      <h1 dir="auto">{s.join(info.workspace.name)}</h1>
      <p>
        {#if invitation.name}{s.claim(invitation.display_name || invitation.name, invitation.name)}
        {:else}{s.invited(invitation.invited_by, s.roles[invitation.role ?? 'member'])}{/if}
      </p>
      {#if info.sso}
        <SsoButton {info} invitation={token} />
        {#if invitation.email}<Hint>{s.useAccount(invitation.email)}</Hint>{/if}
      {/if}
      {#if !info.policy.require_sso || invitation.role === 'owner'}
        {#if info.sso}<Hint>{s.orNewPassword}</Hint>{/if}
        <Form action={invitation.name ? s.setPassword : s.createAccount} onsubmit={accept}>
          {#snippet children(errorOf)}
            {#if !invitation.name}
              <Field
                label={s.fullName}
                name="display_name"
                autocomplete="name"
                maxlength={80}
                required
                error={errorOf('display_name')}
                bind:value={displayName}
              />
              <Field
                label={s.userName}
                name="name"
                hint={s.userNameHint}
                autocomplete="nickname"
                autocapitalize="none"
                spellcheck={false}
                maxlength={80}
                error={errorOf('name')}
                bind:value={name}
              />
            {/if}
            <!-- Password managers take the field before the password as the login. -->
            <Field
              label={s.email}
              name="email"
              inputmode="email"
              autocomplete="username"
              autocapitalize="none"
              spellcheck={false}
              required
              readonly={!!invitation.email}
              error={errorOf('email')}
              bind:value={email}
            />
            <PasswordField label={s.password} fresh error={errorOf('password')} bind:value={password} />
          {/snippet}
        </Form>
      {/if}
    {/if}
  {/snippet}
</Loading>
