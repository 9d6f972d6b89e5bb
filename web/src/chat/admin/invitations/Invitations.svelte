<script lang="ts">
  import { Ellipsis, MailPlus, UserPlus } from 'lucide'
  import Button from '../../../ui/Button.svelte'
  import Checkbox from '../../../ui/Checkbox.svelte'
  import Menu, { type MenuItem } from '../../../ui/Menu.svelte'
  import Tag from '../../../ui/Tag.svelte'
  import { toast } from '../../../ui/toasts.svelte'
  import type { Workspace } from '../../model/types'
  import { getNavigation } from '../../navigation.svelte'
  import { t } from '../../t'
  import { formatDeadline } from '../../time'
  import List from '../List.svelte'
  import { loadOnChange, Pager } from '../resource.svelte'
  import Section from '../Section.svelte'
  import { a } from '../strings'
  import Summary from '../Summary.svelte'
  import { listInvitations, resend, revoke, type Invitation } from './api'
  import Invited from './Invited.svelte'

  let { workspace }: { workspace: Workspace } = $props()
  const nav = getNavigation()

  let all = $state(false)
  let resent = $state.raw<Invitation>()
  const invitations = new Pager((after) => listInvitations(workspace, all, after))
  // The list also reloads when the "Invite people" dialog closes.
  loadOnChange(() => [all, nav.dialog], invitations.first)

  const nameOf = (invitation: Invitation) =>
    invitation.email ?? (invitation.reusable ? a.reusableLink : a.singleUseLink)

  function actionsFor(invitation: Invitation): MenuItem[] {
    const { id, state, role } = invitation
    if (!workspace.me.owner && (role === 'owner' || role === 'admin')) return []
    const confirmed = (label: string, text: string, request: () => Promise<unknown>): MenuItem => {
      const run = () => request().then(() => void invitations.load())
      return { label, onselect: () => nav.confirm({ title: label, text, action: label, run }) }
    }
    const again = confirmed(invitation.mail ? a.resend : a.newLink, a.confirmResend, async () => {
      resent = await resend(workspace, id)
    })
    const withdraw = confirmed(a.revoke, a.confirmRevokeInvitation(invitation.email), async () => {
      await revoke(workspace, id)
      toast(a.invitationRevoked)
    })
    return state === 'pending' ? [again, { ...withdraw, danger: true }] : state === 'expired' ? [again] : []
  }
</script>

<Section hint={a.invitationsHint}>
  {#snippet actions()}
    <Button kind="primary" icon={UserPlus} onclick={() => (nav.dialog = 'invite')}>{t.invitePeople}</Button>
  {/snippet}
  <Checkbox label={a.showAllInvitations} bind:checked={all} />
  <List
    pager={invitations}
    label={a.pages.invitations}
    icon={MailPlus}
    empty={all ? a.noInvitations : a.noPendingInvitations}
    hint={a.noInvitationsHint}
  >
    {#snippet row(invitation)}
      {const { state, mail, created_by, channel_ids } = $derived(invitation)}
      {const items = $derived(actionsFor(invitation))}
      <Summary
        title={nameOf(invitation)}
        details={[
          created_by && a.invitedBy(workspace.user(created_by).label),
          !!channel_ids?.length && a.channelCount(channel_ids.length),
          invitation.reusable && a.uses(invitation.uses),
          mail && mail !== 'failed' && a.mailStates[mail],
          state === 'pending' && a.validUntil(formatDeadline(Date.parse(invitation.expires_ts))),
        ]}
      >
        <Tag text={t.roles[invitation.role]} />
        {#if state !== 'pending'}<Tag text={a.invitationStates[state]} warn={state === 'expired'} />{/if}
        {#if mail === 'failed'}<Tag text={a.mailStates.failed} warn />{/if}
      </Summary>
      {#if items.length > 0}<Menu icon={Ellipsis} label={a.actionsFor(nameOf(invitation))} align="end" {items} />{/if}
    {/snippet}
  </List>
</Section>

{#if resent && !nav.overlay}<Invited created={{ invitations: [resent] }} onclose={() => (resent = undefined)} />{/if}
