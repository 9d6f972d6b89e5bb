<script lang="ts">
  import { MessageSquare, Users } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import Field from '../../ui/Field.svelte'
  import { toastOnError } from '../../ui/toasts.svelte'
  import List from '../admin/List.svelte'
  import { loadOnChange, Pager } from '../admin/resource.svelte'
  import Avatar from '../Avatar.svelte'
  import type { Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { t } from '../t'
  import RoleTag from './RoleTag.svelte'
  import StatusEmoji from './StatusEmoji.svelte'
  import { p } from './strings'

  /** Lists the workspace's active users by name, one page at a time. */
  let { workspace }: { workspace: Workspace } = $props()
  const nav = getNavigation()

  let query = $state('')
  const users = new Pager((cursor) => workspace.directory(query.trim().replace(/^@/, ''), cursor))
  loadOnChange(() => query, users.first)
</script>

<div class="directory">
  <Field label={p.search} type="search" maxlength={80} placeholder={p.searchHint} bind:value={query} />
  <List pager={users} label={t.views.people} icon={Users} empty={p.noMatches}>
    {#snippet row(user)}
      <Avatar {user} presence />
      <button class="bare" aria-haspopup="dialog" onclick={(event) => nav.showUser(user, event.currentTarget)}>
        <span class="name">
          <bdi class="cut">{user.label}</bdi>
          {#if user.status}<StatusEmoji status={user.status} />{/if}
          <RoleTag {user} />
        </span>
        <span class="details cut">
          <bdi>@{user.name}</bdi>{#if user.title}&ensp;·&ensp;<bdi>{user.title}</bdi>{/if}
        </span>
      </button>
      <Button
        kind="plain"
        icon={MessageSquare}
        label={p.messageTo(user.label)}
        onclick={() => toastOnError(nav.openDirect([user.id]))}
      />
    {/snippet}
  </List>
</div>

<style>
  .directory {
    display: grid;
    grid-template-columns: minmax(0, 48rem);
    grid-auto-rows: max-content;
    flex: 1;
    justify-content: center;
    gap: var(--s4);
    min-height: 0;
    padding: var(--s4);
    overflow-y: auto;
  }

  button {
    display: grid;
    flex: 1;
    grid-template-columns: minmax(0, 1fr);
    min-width: 0;
  }

  .name {
    display: flex;
    align-items: center;
    gap: var(--s2);
    font-weight: 550;
  }

  button:hover .name bdi {
    text-decoration: underline;
  }

  .details {
    color: var(--quiet);
    font-size: var(--small);
  }
</style>
