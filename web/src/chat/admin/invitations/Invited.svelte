<script lang="ts">
  import type { Snippet } from 'svelte'
  import Notice from '../../../ui/Notice.svelte'
  import { formatDeadline } from '../../time'
  import Secrets from '../Secrets.svelte'
  import { a } from '../strings'
  import { urlOf, type Created } from './api'

  /** Shows the links of new invitations, and the addresses that were skipped. */
  let { created, onclose, children }: { created: Created; onclose: () => void; children?: Snippet } = $props()

  const invitations = $derived(created.invitations ?? [])
  const first = $derived(invitations[0])

  const text = $derived.by(() => {
    if (!first) return a.noneInvited
    const expiry = a.expires(formatDeadline(Date.parse(first.expires_ts)))
    if (!first.token)
      return first.mail === 'failed' ? a.mailStates.failed : `${a.invitationsMailed(invitations.length)} ${expiry}`
    if (first.mail) return `${a.invitationsSent(invitations.length)} ${expiry}`
    return `${first.email ? a.passLinksOn(invitations.length) : a.shareLink} ${expiry}`
  })

  const secrets = $derived.by(() => {
    const each = invitations
      .filter((i) => i.token)
      .map((i) => ({ label: i.email ?? a.invitationLink, value: urlOf(i) }))
    if (each.length < 2) return each
    const value = each.map((link) => `${link.label}\t${link.value}`).join('\n')
    return [{ label: a.allLinks, value, hint: a.allLinksHint }, ...each]
  })
</script>

<Secrets revealed={{ title: a.invitationsCreated(invitations.length), text, secrets }} {onclose}>
  {#if created.skipped?.length}
    <Notice>
      {#each created.skipped as { email, reason } (email)}<p>{a.skipped[reason](email)}</p>{/each}
    </Notice>
  {/if}
  {@render children?.()}
</Secrets>
