<script lang="ts">
  import { Ellipsis, MailPlus, UserPlus, Users } from 'lucide'
  import { tick } from 'svelte'
  import Button from '../../../ui/Button.svelte'
  import Field from '../../../ui/Field.svelte'
  import Menu, { type MenuItem } from '../../../ui/Menu.svelte'
  import Select from '../../../ui/Select.svelte'
  import Tag from '../../../ui/Tag.svelte'
  import { toast, toastOnError } from '../../../ui/toasts.svelte'
  import Avatar from '../../Avatar.svelte'
  import type { Workspace } from '../../model/types'
  import { getNavigation } from '../../navigation.svelte'
  import { roleOf } from '../../people/role'
  import { t } from '../../t'
  import Columns from '../Columns.svelte'
  import { integrationsOf } from '../integrations/api'
  import InviteAll from '../invitations/InviteAll.svelte'
  import List from '../List.svelte'
  import { loaded, loadOnChange, Pager } from '../resource.svelte'
  import Section from '../Section.svelte'
  import { getMethods } from '../sign-in/api'
  import { a } from '../strings'
  import Summary from '../Summary.svelte'
  import { eraseUser, listMembers, resetSecondFactor, setStatus, unlinkSso, type Member } from './api'
  import EditRole from './EditRole.svelte'
  import EraseUser from './EraseUser.svelte'
  import { erasureText } from './erasure-strings'
  import ErasureStatus from './ErasureStatus.svelte'
  import ResetPassword from './ResetPassword.svelte'
  import RotateSecrets from './RotateSecrets.svelte'

  let { workspace }: { workspace: Workspace } = $props()
  const nav = getNavigation()

  const filter = $state({ q: '', role: '', status: '' })
  const members = new Pager((after) => listMembers(workspace, filter, after))
  loadOnChange(() => ({ ...filter }), members.first)
  const methods = loaded(() => getMethods(workspace))

  let dialog = $state.raw<{
    kind: 'role' | 'password' | 'secrets' | 'erase' | 'erasure'
    member: Member
    name: string
  }>()
  let invitingAll = $state(false)
  const onclose = () => (dialog = undefined)

  // Reading the label subscribes to the profile, which replaces an erased member's cached name and initials.
  const nameOf = (member: Member) =>
    member.erased ? workspace.user(member.id).label : member.display_name || member.name

  async function apply(request: Promise<unknown>, confirmation: string) {
    await request
    toast(confirmation)
    void members.load()
  }

  /** Deactivates a member, and offers to replace the bot tokens and webhook URLs that they received. */
  async function deactivate(member: Member) {
    await setStatus(workspace, member.id, 'deactivate')
    toastOnError(
      integrationsOf(workspace, member.id).then(({ bots, webhooks }) => {
        if (bots.length + webhooks.length > 0) dialog = { kind: 'secrets', member, name: nameOf(member) }
      }),
    )
  }

  async function erase(content: boolean) {
    if (!dialog) return
    const confirmed = dialog
    await eraseUser(workspace, confirmed.member.id, content)
    void members.load()
    dialog = { ...confirmed, kind: 'erasure' }
    // The form closes the current dialog unless it has been replaced.
    await tick()
  }

  function actionsFor(member: Member): (MenuItem | 'line')[] {
    const { me } = workspace
    const { id } = member
    const name = nameOf(member)
    const confirmed = (kind: keyof typeof a.memberActions, request: () => Promise<unknown>): MenuItem => {
      const { label, text, done } = a.memberActions[kind]
      const run = () => apply(request(), done(name))
      return { label, onselect: () => nav.confirm({ title: label, text: text(name), action: label, run }) }
    }

    if (member.bot) return [{ label: a.manageIntegrations, onselect: () => nav.openAdmin('integrations') }]
    if (member.admin && !me.owner && id !== me.id) return []
    const opens = (label: string, kind: 'secrets' | 'erase' | 'erasure'): MenuItem => ({
      label,
      danger: kind === 'erase',
      onselect: () => (dialog = { kind, member, name }),
    })
    const secrets = opens(a.reviewSecrets, 'secrets')
    const erasure = me.owner ? [opens(member.erased ? erasureText.deleteContent : erasureText.erase, 'erase')] : []
    if (member.erased) return [opens(erasureText.status, 'erasure'), secrets, ...erasure]
    if (member.inactive) {
      const onselect = () => toastOnError(apply(setStatus(workspace, id, 'restore'), a.restored(name)))
      return [{ label: a.restore, onselect }, secrets, ...erasure]
    }
    const role = {
      label: member.guest ? a.changeRoleOrChannels : a.changeRole,
      onselect: () => (dialog = { kind: 'role', member, name }),
    }
    // Users manage their own credentials in their preferences.
    if (id === me.id) return [role]
    return [
      role,
      'line',
      { label: a.resetPassword, onselect: () => (dialog = { kind: 'password', member, name }) },
      ...(member.account?.second_factor ? [confirmed('resetFactor', () => resetSecondFactor(workspace, id))] : []),
      ...(me.owner && methods.value?.sso ? [confirmed('unlinkSso', () => unlinkSso(workspace, id))] : []),
      confirmed('signOut', () => setStatus(workspace, id, 'sign_out')),
      'line',
      { ...confirmed('deactivate', () => deactivate(member)), danger: true },
      ...erasure,
    ]
  }
</script>

<Section hint={a.membersHint}>
  {#snippet actions()}
    <Button icon={MailPlus} onclick={() => (invitingAll = true)}>{a.inviteAll}</Button>
    <Button kind="primary" icon={UserPlus} onclick={() => (nav.dialog = 'invite')}>{t.invitePeople}</Button>
  {/snippet}
  <Columns>
    <Field label={a.findMembers} type="search" placeholder={a.findMembersHint} bind:value={filter.q} />
    <Select label={a.role} options={[['', a.all], ...Object.entries(t.roles)]} bind:value={filter.role} />
    <Select label={t.status} options={[['', a.all], ...Object.entries(a.statuses)]} bind:value={filter.status} />
  </Columns>
  <List pager={members} label={a.pages.members} icon={Users} empty={a.noMembers} hint={a.changeFilters}>
    {#snippet row(member)}
      {const items = $derived(actionsFor(member))}
      <Avatar user={workspace.user(member.id)} size={32} />
      <Summary
        title={nameOf(member)}
        details={[
          `@${member.name}`,
          ...(member.account?.emails ?? []).map((e) => (e.confirmed ? e.email : a.unconfirmed(e.email))),
          member.account?.second_factor && a.hasSecondFactor,
        ]}
      >
        <Tag text={t.roles[roleOf(member)]} />
        {#if member.id === workspace.me.id}<Tag text={t.you} />{/if}
        {#if member.inactive}<Tag text={member.erased ? erasureText.erased : t.deactivated} warn />{/if}
        {#if member.never_signed_in && !member.erased}<Tag text={a.statuses.never_signed_in} />{/if}
      </Summary>
      {#if items.length > 0}<Menu icon={Ellipsis} label={a.actionsFor(nameOf(member))} align="end" {items} />{/if}
    {/snippet}
  </List>
</Section>

{#if invitingAll}<InviteAll {workspace} mail={methods.value?.mail} onclose={() => (invitingAll = false)} />{/if}

{#if dialog?.kind === 'role'}
  <EditRole {workspace} member={dialog.member} name={dialog.name} onsaved={members.load} {onclose} />
{:else if dialog?.kind === 'secrets'}
  {#if !nav.overlay}<RotateSecrets {workspace} member={dialog.member} name={dialog.name} {onclose} />{/if}
{:else if dialog?.kind === 'erase'}
  <EraseUser {workspace} member={dialog.member} name={dialog.name} onconfirm={erase} {onclose} />
{:else if dialog?.kind === 'erasure'}
  <ErasureStatus {workspace} userId={dialog.member.id} {onclose} />
{:else if dialog}
  <ResetPassword {workspace} member={dialog.member} name={dialog.name} mail={!!methods.value?.mail} {onclose} />
{/if}
