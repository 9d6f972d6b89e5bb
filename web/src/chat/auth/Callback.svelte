<script lang="ts">
  import { onMount } from 'svelte'
  import Notice from '../../ui/Notice.svelte'
  import Progress from '../../ui/Progress.svelte'
  import { toApiError } from '../model/problem'
  import { t } from '../t'
  import { post } from './api'
  import Form from './Form.svelte'
  import Links from './Links.svelte'
  import { goTo, signInPath } from './location'
  import { startSso, takePending, type Intent } from './sso'
  import { s } from './strings'

  /** The page to which the identity provider sends the browser back. */
  let { workspace, onlink }: { workspace: string; onlink: (link: string, returnTo: string) => Promise<void> } = $props()

  const callback = new URL(location.href)
  const pending = takePending(callback)
  const intent: Intent = $derived(
    pending?.workspace === workspace
      ? { workspace, returnTo: pending.returnTo, invitation: pending.invitation, linkToken: pending.linkToken }
      : { workspace, returnTo: '/' },
  )
  let problem = $state('')

  async function finish() {
    history.replaceState(null, '', callback.pathname) // keep the code out of the history
    if (pending?.workspace !== workspace) return void (problem = s.otherBrowser)
    try {
      const body = {
        flow: pending.flow,
        callback: callback.href,
        invitation: pending.invitation,
        link_token: pending.linkToken,
      }
      const { link } = await post<{ link: string }>(workspace, 'sso/finish', body)
      await onlink(link, pending.returnTo)
    } catch (err) {
      const e = toApiError(err)
      // A server failure can use up the code. The provider remembers the user, so a new code usually needs no input.
      if (pending.restarted || (e.kind !== 'conflict' && !e.outcomeUnknown)) throw e
      await startSso({ ...intent, restarted: true })
    }
  }

  onMount(() => void finish().catch((err) => (problem = toApiError(err).message)))

  function leave() {
    const { invitation, returnTo } = intent
    goTo(invitation ? `/#invite=${invitation}` : returnTo === '/' ? `${signInPath}?workspace=${workspace}` : returnTo)
  }
</script>

{#if problem}
  <h1>{s.ssoFailed}</h1>
  <Notice kind="bad">{problem}</Notice>
  <Form action={t.tryAgain} onsubmit={() => startSso(intent)} />
  <Form action={s.otherAccount} kind="normal" focus={false} onsubmit={() => startSso(intent, true)} />
  <Links links={[[s.backToSignIn, leave]]} />
{:else}
  <h1>{s.signingIn}</h1>
  <Progress label={s.signingIn} />
{/if}
