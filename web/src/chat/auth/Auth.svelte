<script lang="ts">
  import Card from '../Card.svelte'
  import { toApiError } from '../model/problem'
  import type { Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { t } from '../t'
  import { post, type AuthResult } from './api'
  import Callback from './Callback.svelte'
  import ConfirmEmail from './ConfirmEmail.svelte'
  import Enroll from './Enroll.svelte'
  import Invitation from './Invitation.svelte'
  import Links from './Links.svelte'
  import { arrive, goTo, isNamed, signInPath, type Screen } from './location'
  import RecoveryCodes from './RecoveryCodes.svelte'
  import Reset from './Reset.svelte'
  import SecondFactor from './SecondFactor.svelte'
  import { s } from './strings'
  import Terminal from './Terminal.svelte'
  import Welcome from './Welcome.svelte'

  interface Props {
    screen?: Screen
    /** The workspace to show, if its session has ended. */
    ended?: Workspace
  }

  /** The sign-in pages. Every method ends with a sign-in link, which this component redeems. */
  let { screen, ended }: Props = $props()
  const nav = getNavigation()

  /** What remains to do after the first step has succeeded. */
  let step = $state.raw<AuthResult & { workspace: string }>()
  let expired = $state(false)

  const wanted = $derived(screen && 'workspace' in screen ? screen.workspace : (ended?.slug ?? nav.route.slug))
  const active = $derived(nav.app.workspaces.filter((w) => w.status !== 'signedout'))
  const fitting = $derived(active.filter((w) => !wanted || isNamed(w, wanted)))
  const current = $derived(fitting.find((w) => w === nav.workspace) ?? fitting[0])
  const home = $derived(current ?? active[0])

  async function enter(link: string, returnTo?: string) {
    arrive(await nav.app.signIn(link), returnTo)
    step = undefined
  }

  async function advance(workspace: string, result: AuthResult) {
    expired = false
    if (result.link && !result.recovery_codes?.length) await enter(result.link)
    else step = { ...result, workspace }
  }

  /** Runs a later step. If it has expired, the user starts again. */
  async function orRestart(work: Promise<unknown>) {
    try {
      await work
    } catch (err) {
      if (toApiError(err).kind !== 'unauthentic') throw err
      restart()
      expired = true
    }
  }

  function restart() {
    // An invitation or a reset link has been used by now, and the new password works.
    if (step && (screen?.kind === 'invite' || screen?.kind === 'reset'))
      goTo(`${signInPath}?workspace=${step.workspace}`, { replace: true })
    step = undefined
  }

  async function confirm(code: string) {
    if (!step) return
    const { workspace, challenge } = step
    await orRestart(post(workspace, 'second_factor', { challenge, code }).then((result) => advance(workspace, result)))
  }
</script>

<svelte:head><title>{t.signIn} · Parley</title></svelte:head>

<Card>
  {#if step?.link}
    {const link = $derived(step.link)}
    <h1>{s.saveCodes}</h1>
    <RecoveryCodes codes={step.recovery_codes ?? []} ondone={() => orRestart(enter(link))} />
  {:else if step?.totp}
    <h1>{s.enrollTitle}</h1>
    <p>{s.enrollRequired}</p>
    <Enroll totp={step.totp} onconfirm={confirm} oncancel={restart} />
  {:else if step}
    <SecondFactor onconfirm={confirm} oncancel={restart} />
  {:else}
    {#if screen?.kind === 'invite'}
      <Invitation token={screen.secret} onresult={advance} />
    {:else if screen?.kind === 'reset'}
      <Reset token={screen.secret} onresult={advance} />
    {:else if screen?.kind === 'callback'}
      <Callback workspace={screen.workspace} onlink={enter} />
    {:else if screen?.kind === 'terminal' && current}
      <Terminal workspace={current} />
    {:else if screen?.kind === 'confirm' && current}
      <ConfirmEmail workspace={current} token={screen.secret} email={screen.email} />
    {:else}
      {const notice = $derived(expired ? s.tooSlow : ended && !screen ? s.sessionEnded : undefined)}
      <Welcome {wanted} remember={active.length === 0} {notice} onresult={advance} />
    {/if}
    <Links
      links={[
        home && [t.toMyWorkspaces, () => arrive(home, '/')],
        !screen && ended && [s.removeData, () => nav.app.signOut(ended.id)],
      ]}
    />
  {/if}
</Card>
