<script lang="ts">
  import { AtSign, Pencil, Plus, Trash2 } from 'lucide'
  import Button from '../../../ui/Button.svelte'
  import { g } from '../../groups/strings'
  import { listGroups } from '../../model/groups.svelte'
  import type { UserGroup, Workspace } from '../../model/types'
  import { getNavigation } from '../../navigation.svelte'
  import { t } from '../../t'
  import List from '../List.svelte'
  import { pageOf, Pager } from '../resource.svelte'
  import Section from '../Section.svelte'
  import Summary from '../Summary.svelte'
  import { deleteGroup } from './api'
  import EditGroup from './EditGroup.svelte'

  /** The admin page for user groups. */
  let { workspace }: { workspace: Workspace } = $props()
  const nav = getNavigation()

  let editing = $state.raw<{ group?: UserGroup }>()

  const pager = new Pager(async (cursor) => {
    const groups = await listGroups(workspace.api)
    groups.sort((x, y) => x.handle.localeCompare(y.handle))
    return pageOf(groups, cursor)
  })
  void pager.load()

  async function reload() {
    await Promise.all([pager.load(), workspace.groups?.load()])
  }

  function remove({ id, handle }: UserGroup) {
    const run = () => deleteGroup(workspace, id).then(reload)
    nav.confirm({ title: g.deleteGroup(handle), text: g.confirmDelete, action: t.delete, run })
  }
</script>

<Section hint={g.hint}>
  {#snippet actions()}<Button kind="primary" icon={Plus} onclick={() => (editing = {})}>{g.newGroup}</Button>{/snippet}
  <List {pager} label={g.groups} icon={AtSign} empty={g.noGroups}>
    {#snippet row(group)}
      <Summary
        title="@{group.handle}"
        details={[group.name !== group.handle && group.name, g.memberCount(group.member_count), group.description]}
      />
      <Button kind="plain" icon={Pencil} label={g.editGroup(group.handle)} onclick={() => (editing = { group })} />
      <Button kind="plain" icon={Trash2} label={g.deleteGroup(group.handle)} onclick={() => remove(group)} />
    {/snippet}
  </List>
</Section>

{#if editing}
  <EditGroup {workspace} group={editing.group} onsaved={reload} onclose={() => (editing = undefined)} />
{/if}
