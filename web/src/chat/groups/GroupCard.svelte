<script lang="ts">
  import Popover from '../../ui/Popover.svelte'
  import type { UserGroup, Workspace } from '../model/types'
  import GroupMembers from './GroupMembers.svelte'
  import { g } from './strings'

  interface Props {
    workspace: Workspace
    group: UserGroup
    anchor: Element
    onclose: () => void
  }

  /** Shows a mentioned user group and its members. */
  let { workspace, group: cached, anchor, onclose }: Props = $props()

  const group = $derived(workspace.groups?.get(cached.id) ?? cached)

  $effect(() => void workspace.groups?.load())
</script>

<Popover {anchor} {onclose}>
  <div
    class="card"
    role="dialog"
    aria-label={g.groupCard(group.handle)}
    tabindex="-1"
    {@attach (card) => queueMicrotask(() => card.focus())}
  >
    <div>
      <h2><bdi>{group.name}</bdi></h2>
      <p class="quiet"><bdi>@{group.handle}</bdi> · {g.memberCount(group.member_count)}</p>
    </div>
    {#if group.description}<p dir="auto">{group.description}</p>{/if}
    <GroupMembers {workspace} groupId={group.id} />
  </div>
</Popover>

<style>
  .card {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: var(--s2);
    width: min(20rem, 100vw - var(--s4));
    padding: var(--s4);
    outline: none;
    overflow-wrap: anywhere;
  }
</style>
