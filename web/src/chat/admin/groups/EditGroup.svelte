<script lang="ts">
  import { untrack } from 'svelte'
  import Field from '../../../ui/Field.svelte'
  import FormDialog from '../../../ui/FormDialog.svelte'
  import GroupMembers from '../../groups/GroupMembers.svelte'
  import { g } from '../../groups/strings'
  import type { UserGroup, Workspace } from '../../model/types'
  import UserPicker from '../../people/UserPicker.svelte'
  import { t } from '../../t'
  import { putGroup } from './api'

  interface Props {
    workspace: Workspace
    /** Missing for a new group. */
    group?: UserGroup
    onsaved: () => Promise<void>
    onclose: () => void
  }

  let { workspace, group, onsaved, onclose }: Props = $props()

  const fields = $state(
    untrack(() => {
      const { handle = '', name = '', description = '', slack_id = '' } = group ?? {}
      return { handle, name, description, slack_id }
    }),
  )
  let added = $state.raw<readonly string[]>([])
  let removed = $state.raw<readonly string[]>([])

  async function save() {
    const remove_user_ids = removed.filter((id) => !added.includes(id))
    await putGroup(workspace, group?.id, { ...fields, add_user_ids: added, remove_user_ids })
    await onsaved()
  }
</script>

<FormDialog
  title={group ? g.editGroup(group.handle) : g.newGroup}
  action={group ? t.save : t.create}
  disabled={!fields.handle.trim()}
  onsubmit={save}
  {onclose}
>
  <Field
    label={g.handle}
    hint={g.handleHint}
    placeholder="oncall"
    autofocus
    autocapitalize="off"
    maxlength={80}
    bind:value={fields.handle}
  />
  <Field label={t.name} maxlength={80} bind:value={fields.name} />
  <Field label={g.description} maxlength={250} bind:value={fields.description} />
  <UserPicker {workspace} label={g.addMembers} bind:selected={added} />
  {#if group?.member_count}
    <input type="hidden" value={removed.join()} />
    <GroupMembers {workspace} groupId={group.id} hidden={removed} onremove={(id) => (removed = [...removed, id])} />
  {/if}
  <Field label={g.slackId} hint={g.slackIdHint} placeholder="S0123ABCD" bind:value={fields.slack_id} />
</FormDialog>
