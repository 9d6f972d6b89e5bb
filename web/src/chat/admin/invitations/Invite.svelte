<script lang="ts">
  import Checkbox from '../../../ui/Checkbox.svelte'
  import FormDialog from '../../../ui/FormDialog.svelte'
  import Select from '../../../ui/Select.svelte'
  import TextArea from '../../../ui/TextArea.svelte'
  import type { Workspace } from '../../model/types'
  import type { Role } from '../../people/role'
  import { t } from '../../t'
  import ChannelPicker, { type PickedChannel } from '../ChannelPicker.svelte'
  import { loaded } from '../resource.svelte'
  import RoleSelect from '../RoleSelect.svelte'
  import { getMethods } from '../sign-in/api'
  import { a } from '../strings'
  import { invite, type Created } from './api'
  import Invited from './Invited.svelte'

  /** The "Invite people" dialog. */
  let { workspace, onclose }: { workspace: Workspace; onclose: () => void } = $props()

  const secondsPerDay = 86_400
  const methods = loaded(() => getMethods(workspace))

  let by = $state('email')
  let emails = $state('')
  let role = $state<Role>('member')
  let channels = $state.raw<readonly PickedChannel[]>([])
  let reusable = $state(true)
  let days = $state('7')
  let created = $state.raw<Created>()

  const mail = $derived(methods.value?.mail)
  const { admin } = $derived(workspace.me)
  /** A member never gets the link for an address, so inviting one needs a mail server. */
  const onlyLink = $derived(!admin && mail === false)
  const link = $derived(by === 'link' || onlyLink)
  /** A link for an admin or owner works only once. */
  const shareable = $derived(admin && link && (role === 'member' || role === 'guest'))
  const incomplete = $derived((!link && !emails.trim()) || (role === 'guest' && channels.length === 0))

  async function submit() {
    created = await invite(workspace, {
      emails: link ? undefined : emails,
      role,
      channel_ids: channels.map((c) => c.id),
      reusable: shareable && reusable,
      ttl_s: Number(days) * secondsPerDay,
    })
  }
</script>

{#if created}
  <Invited {created} {onclose} />
{:else}
  <FormDialog
    title={t.invitePeople}
    action={link ? a.createLink : mail ? a.sendInvitations : a.createInvitations}
    disabled={incomplete}
    onsubmit={submit}
    onclose={() => created || onclose()}
  >
    {#if !onlyLink}<Select label={a.inviteBy} options={Object.entries(a.inviteMethods)} bind:value={by} />{/if}
    {#if !link}
      <TextArea
        label={a.emails}
        hint={mail === false ? `${a.emailsHint} ${a.noMailServer}` : a.emailsHint}
        placeholder="ann@example.com, bob@example.com"
        autofocus
        autocapitalize="off"
        spellcheck="false"
        bind:value={emails}
      />
    {/if}
    {#if admin}
      <RoleSelect highest={workspace.me.owner ? 'owner' : 'member'} bind:role />
      <ChannelPicker
        {workspace}
        label={t.channels}
        hint={role === 'guest' ? a.guestChannelsHint : a.inviteChannelsHint}
        bind:selected={channels}
      />
    {:else}
      <p>{a.memberInviteHint}</p>
    {/if}
    <Select label={a.expiresAfter} options={[1, 7, 30].map((n) => [String(n), a.days(n)])} bind:value={days} />
    {#if shareable}<Checkbox label={a.reusable} hint={a.reusableHint} bind:checked={reusable} />{/if}
  </FormDialog>
{/if}
