<script lang="ts">
  import { onMount, tick } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import Notice from '../../ui/Notice.svelte'
  import Progress from '../../ui/Progress.svelte'
  import { toApiError } from '../model/problem'
  import type { Workspace } from '../model/types'
  import { t } from '../t'
  import { authInfo, timeoutMs, type Enrollment, type Policy } from './api'
  import CodeField from './CodeField.svelte'
  import Enroll from './Enroll.svelte'
  import Form from './Form.svelte'
  import Hint from './Hint.svelte'
  import { currentPath } from './location'
  import PasswordField from './PasswordField.svelte'
  import RecoveryCodes from './RecoveryCodes.svelte'
  import { startSso } from './sso'
  import { s } from './strings'

  interface Account {
    email?: string
    emails?: { email: string; confirmed: boolean }[]
    has_sso: boolean
    has_ldap?: boolean
    has_password: boolean
    second_factor: boolean
    recovery_codes_left: number
    policy: Policy
  }

  type Step = 'password' | 'begin' | 'disable' | 'renew' | 'link'
  type Task = { kind: Step } | { kind: 'enroll'; totp: Enrollment } | { kind: 'codes'; codes: string[] }

  /** The address, password, second factor and single sign-on settings. `onchange` reports a change that may have ended other sessions. */
  let { workspace, onchange }: { workspace: Workspace; onchange: () => void } = $props()

  let account = $state.raw<Account>()
  let offersSso = $state(false)
  let problem = $state('')
  let done = $state('')
  let task = $state.raw<Task>()
  let heading = $state<HTMLElement>()
  let current = $state('')
  let password = $state('')
  let code = $state('')

  const workspaceId = $derived(workspace.id.split('.')[0] ?? '')
  const login = $derived(account?.email ?? workspace.me.name)
  const required = $derived(account?.policy.require_second_factor)
  const anyPassword = $derived(account?.has_password || account?.has_ldap)
  const ssoOnly = $derived(account?.policy.require_sso && !workspace.me.owner)

  async function load() {
    try {
      account = await workspace.api.get<Account>('/api/v1/account')
      problem = ''
      offersSso = !!(await authInfo(workspaceId))?.sso
    } catch (err) {
      problem = toApiError(err).message
    }
  }
  onMount(load)

  const send = <T,>(path: string, body: object) =>
    workspace.api.post<T>(`/api/v1/account/${path}`, body, { idempotent: false, timeoutMs })

  function open(next?: Task) {
    task = next
    current = password = code = done = ''
    if (!next) void tick().then(() => heading?.focus())
  }

  async function finish(message = '') {
    await load()
    open()
    done = message
    onchange()
  }

  async function changePassword() {
    await send('password', { current_password: current, password })
    await finish(s.passwordChanged)
  }

  async function sendConfirmation(email: string) {
    try {
      await send('email/send', { email })
      done = s.confirmSent(email)
    } catch (err) {
      problem = toApiError(err).message
    }
  }

  async function link() {
    const { token } = await send<{ token: string }>('sso_link', { current_password: current })
    await startSso({ workspace: workspaceId, returnTo: currentPath(), linkToken: token })
  }

  const begin = async () => open({ kind: 'enroll', totp: await send('totp', { current_password: current }) })
  const disable = () => send('totp/disable', { code }).then(() => finish(s.turnedOff))

  async function showCodes(path: string, code: string) {
    const { recovery_codes: codes } = await send<{ recovery_codes: string[] }>(path, { code })
    open({ kind: 'codes', codes })
  }
</script>

{#snippet currentPassword(error?: string)}
  <PasswordField label={s.currentPassword} name="current_password" username={login} {error} bind:value={current} />
{/snippet}

{#snippet row(title: string, state: string, action?: string, kind: Step = 'begin')}
  <div class="line">
    <div>{title}<Hint>{state}</Hint></div>
    {#if action}<Button small aria-label="{action}: {title}" onclick={() => open({ kind })}>{action}</Button>{/if}
  </div>
{/snippet}

{#snippet addresses(account: Account)}
  {#each account.emails ?? [] as { email, confirmed } (email)}
    <div class="line">
      <div>{email}<Hint>{confirmed ? s.confirmed : s.unconfirmed}</Hint></div>
      {#if !confirmed}
        <Button small aria-label="{s.sendConfirmation}: {email}" onclick={() => sendConfirmation(email)}>
          {s.sendConfirmation}
        </Button>
      {/if}
    </div>
  {/each}
  {#if offersSso}{@render row(
      s.sso,
      account.has_sso ? s.linked : s.notLinked,
      account.has_sso ? undefined : s.link,
      'link',
    )}{/if}
{/snippet}

<h3 tabindex="-1" bind:this={heading}>{s.security}</h3>
{#if done}<Notice>{done}</Notice>{/if}
{#if problem}
  <Notice kind="warn">
    {problem}
    {#snippet actions()}<Button small onclick={load}>{t.tryAgain}</Button>{/snippet}
  </Notice>
{:else if !account}
  <Progress label={t.loading} />
{:else if task?.kind === 'link'}
  <Form action={s.link} onsubmit={link} oncancel={() => open()}>
    {#snippet children(errorOf)}
      <p>{s.linkHelp}</p>
      {#if anyPassword}{@render currentPassword(errorOf('current_password'))}{/if}
    {/snippet}
  </Form>
{:else if ssoOnly}
  {@render addresses(account)}
  <Hint>{s.managedBySso}</Hint>
{:else if task?.kind === 'password'}
  {const change = $derived(account.has_password)}
  <Form action={change ? s.changePassword : s.setPassword} onsubmit={changePassword} oncancel={() => open()}>
    {#snippet children(errorOf)}
      {#if anyPassword}{@render currentPassword(errorOf('current_password'))}{/if}
      <PasswordField
        label={s.newPassword}
        fresh
        username={anyPassword ? undefined : login}
        error={errorOf('password')}
        bind:value={password}
      />
    {/snippet}
  </Form>
{:else if task?.kind === 'begin'}
  <Form action={t.open} onsubmit={begin} oncancel={() => open()}>
    {#snippet children(errorOf)}{@render currentPassword(errorOf('current_password'))}{/snippet}
  </Form>
{:else if task?.kind === 'enroll'}
  <Enroll totp={task.totp} onconfirm={(code) => showCodes('totp/confirm', code)} oncancel={() => open()} />
{:else if task?.kind === 'codes'}
  <RecoveryCodes codes={task.codes} ondone={() => finish()} />
{:else if task}
  {const off = $derived(task.kind === 'disable')}
  <Form
    action={off ? (required ? s.replace : s.turnOff) : s.newCodes}
    kind={off ? 'danger' : 'primary'}
    onsubmit={off ? disable : () => showCodes('recovery_codes', code)}
    oncancel={() => open()}
  >
    {#snippet children(errorOf)}
      <p>{off ? (required ? s.replaceHelp : s.turnOffHelp) : s.newCodesHelp}</p>
      <CodeField accepts="either" error={errorOf('code')} bind:value={code} />
    {/snippet}
  </Form>
{:else}
  {@render addresses(account)}
  {#if account.has_ldap && !workspace.me.owner}{@render row(s.password, s.passwordInDirectory)}
  {:else if account.has_password}{@render row(s.password, s.signInWith(login), s.change, 'password')}
  {:else}{@render row(s.password, s.noPassword, s.setUp, 'password')}{/if}
  {#if account.second_factor}
    {#if required}{@render row(s.twoFactor, s.requiredOn, s.replace, 'disable')}
    {:else}{@render row(s.twoFactor, s.on, s.turnOff, 'disable')}{/if}
    {@render row(s.recoveryCodes, s.codesLeft(account.recovery_codes_left), s.replace, 'renew')}
  {:else if anyPassword}{@render row(s.twoFactor, s.off, s.setUp)}
  {:else}{@render row(s.twoFactor, s.passwordFirst)}{/if}
{/if}

<style>
  h3 {
    outline: none;
    font-size: var(--body);
  }

  .line {
    display: flex;
    align-items: center;
    justify-content: space-between;
    gap: var(--s4);
    min-height: 2.75rem;
  }

  .line > div {
    min-width: 0;
    overflow-wrap: anywhere;
  }
</style>
