<script lang="ts">
  import { untrack } from 'svelte'
  import FormDialog from '../../../ui/FormDialog.svelte'
  import Notice from '../../../ui/Notice.svelte'
  import { toast } from '../../../ui/toasts.svelte'
  import type { Workspace } from '../../model/types'
  import { t } from '../../t'
  import ChannelPicker, { type PickedChannel } from '../ChannelPicker.svelte'
  import Loaded from '../Loaded.svelte'
  import { loaded } from '../resource.svelte'
  import RoleSelect from '../RoleSelect.svelte'
  import { a } from '../strings'
  import { channelsOf, setRole, type Member } from './api'

  interface Props {
    workspace: Workspace
    member: Member
    name: string
    onsaved: () => void
    onclose: () => void
  }

  /** Changes a member's role, and a guest's channels. */
  let { workspace, member, name, onsaved, onclose }: Props = $props()

  let role = $state(untrack(() => member.role))
  let selected = $state.raw<readonly PickedChannel[]>([])
  const current = loaded(async () => (selected = await channelsOf(workspace, member.id)))

  const guest = $derived(role === 'guest')
  const removed = $derived(current.value?.filter((c) => !selected.some(({ id }) => id === c.id)).length ?? 0)
  const changed = $derived(removed > 0 || selected.length !== current.value?.length)

  async function save() {
    const confirmation = a.roleSaved(name)
    await setRole(workspace, member.id, role, guest && changed ? selected.map((c) => c.id) : undefined)
    toast(confirmation)
    onsaved()
  }
</script>

<FormDialog title={a.roleOf(name)} action={t.save} disabled={guest && selected.length === 0} onsubmit={save} {onclose}>
  <RoleSelect highest={workspace.me.owner ? 'owner' : 'admin'} bind:role />
  {#if guest}
    <Loaded resource={current}>
      <ChannelPicker {workspace} label={t.channels} hint={a.guestChannelsHint} bind:selected />
    </Loaded>
    {#if removed > 0}<Notice kind="warn">{a.losesChannels(name, removed)}</Notice>{/if}
  {/if}
  {#if member.id === workspace.me.id && role !== member.role}<Notice kind="warn">{a.ownRoleWarning}</Notice>{/if}
</FormDialog>
