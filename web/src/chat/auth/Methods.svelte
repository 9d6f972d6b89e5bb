<script lang="ts">
  import Field from '../../ui/Field.svelte'
  import Notice from '../../ui/Notice.svelte'
  import { ApiError } from '../model/problem'
  import { t } from '../t'
  import { post, type AuthInfo, type AuthResult } from './api'
  import Form from './Form.svelte'
  import Hint from './Hint.svelte'
  import Links from './Links.svelte'
  import PasswordField from './PasswordField.svelte'
  import SsoButton from './SsoButton.svelte'
  import { s } from './strings'

  interface Props {
    info: AuthInfo
    notice?: string
    onresult: (workspace: string, result: AuthResult) => Promise<void>
    /** Set if the server has other workspaces. */
    onswitch?: () => void
  }

  /** A workspace's sign-in methods: single sign-on, a password with its reset, and a sign-in link. */
  let { info, notice, onresult, onswitch }: Props = $props()

  let view = $state<'usual' | 'password' | 'forgot' | 'sent' | 'link'>('usual')
  let login = $state('')
  let password = $state('')
  let link = $state('')
  const ssoOnly = $derived(info.sso && info.policy.require_sso && view === 'usual')
  const back = $derived([s.backToSignIn, () => (view = 'usual')] as const)

  const signIn = async () =>
    onresult(info.workspace.id, await post(info.workspace.id, 'password', { login, password }, true))

  async function requestReset() {
    await post(info.workspace.id, 'reset/request', { email: login })
    view = 'sent'
  }

  function openLink() {
    const fragment = /#(in|invite|reset)=\S+/.exec(link)?.[0]
    if (!fragment) return Promise.reject(new ApiError('invalid', t.noLink, 'link'))
    return Promise.resolve((location.hash = fragment))
  }
</script>

{#if view === 'forgot' || view === 'sent'}
  <h1>{s.resetTitle}</h1>
  {#if info.ldap}<Notice>{s.resetInDirectory}</Notice>{/if}
  {#if !info.mail}
    <p>{s.resetByAdmin}</p>
  {:else if view === 'sent'}
    <Notice>{s.resetSent(login)}</Notice>
  {:else}
    <p>{s.resetHelp}</p>
    <Form action={s.sendReset} onsubmit={requestReset}>
      {#snippet children(errorOf)}
        <Field
          label={s.email}
          name="email"
          inputmode="email"
          autocomplete="username"
          autocapitalize="none"
          spellcheck={false}
          required
          error={errorOf('email')}
          bind:value={login}
        />
      {/snippet}
    </Form>
  {/if}
  <Links links={[back]} />
{:else if view === 'link'}
  <h1 dir="auto">{t.enter(info.workspace.name)}</h1>
  <p>{t.signInHelp}</p>
  <Form action={t.open} onsubmit={openLink}>
    {#snippet children(errorOf)}
      <Field label={t.yourLink} name="link" inputmode="url" dir="ltr" error={errorOf('link')} bind:value={link} />
    {/snippet}
  </Form>
  <Hint>{t.askForLink} <code>parley user link NAME</code></Hint>
  <Links links={[back]} />
{:else}
  <h1 dir="auto">{t.enter(info.workspace.name)}</h1>
  {#if info.locked || notice}<Notice kind="warn">{info.locked ? s.locked : notice}</Notice>{/if}
  {#if info.sso && view === 'usual'}<SsoButton {info} />{/if}
  {#if !ssoOnly}
    {#if info.sso && view === 'usual'}<Hint>{s.orPassword}</Hint>{/if}
    <Form action={t.signIn} onsubmit={signIn}>
      {#snippet children(errorOf)}
        <Field
          label={s.login}
          hint={info.ldap ? s.directoryLogin : undefined}
          name="login"
          inputmode="email"
          autocomplete="username"
          autocapitalize="none"
          spellcheck={false}
          required
          error={errorOf('login')}
          bind:value={login}
        />
        <PasswordField label={s.password} error={errorOf('password')} bind:value={password} />
      {/snippet}
    </Form>
  {/if}
  <Links
    links={[
      ssoOnly ? [s.ownerPassword, () => (view = 'password')] : [s.forgot, () => (view = 'forgot')],
      view === 'password' ? back : [s.useLink, () => (view = 'link')],
      onswitch && [s.otherWorkspace, onswitch],
    ]}
  />
{/if}
