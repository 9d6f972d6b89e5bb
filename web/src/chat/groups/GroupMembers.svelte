<script lang="ts">
  import { X } from 'lucide'
  import { onMount } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import Notice from '../../ui/Notice.svelte'
  import Progress from '../../ui/Progress.svelte'
  import Avatar from '../Avatar.svelte'
  import { toApiError } from '../model/problem'
  import type { Workspace } from '../model/types'
  import { t } from '../t'
  import VirtualList from '../VirtualList.svelte'
  import { listMembers } from './api'
  import { g } from './strings'

  interface Props {
    workspace: Workspace
    groupId: string
    /** The IDs of members to leave out. */
    hidden?: readonly string[]
    /** If set, each member has a button that calls it. */
    onremove?: (userId: string) => void
  }

  /** Lists a group's members, a page at a time. */
  let { workspace, groupId, hidden = [], onremove }: Props = $props()

  let list = $state<HTMLElement>()
  let ids = $state.raw<readonly string[]>([])
  let next = $state<string>()
  let loading = $state(true)
  let problem = $state('')

  const users = $derived(
    ids
      .filter((id) => !hidden.includes(id))
      .map((id) => workspace.user(id))
      .sort((x, y) => x.label.localeCompare(y.label)),
  )

  async function load() {
    loading = true
    problem = ''
    try {
      const page = await listMembers(workspace, groupId, next)
      ids = [...new Set([...ids, ...page.items])]
      next = page.next
    } catch (err) {
      problem = toApiError(err).message
    } finally {
      loading = false
    }
  }

  function remove(userId: string) {
    list?.focus()
    onremove?.(userId)
  }

  onMount(load)
</script>

<!-- The list scrolls, so it must be reachable by keyboard. -->
<!-- svelte-ignore a11y_no_noninteractive_tabindex -->
<div class="members" bind:this={list} tabindex="0" role="group" aria-label={t.members}>
  <VirtualList items={users} key={(user) => user.id} rowRem={2.25} partial={!!next} aria-label={t.members}>
    {#snippet row(user)}
      <div class="user">
        <Avatar {user} size={24} presence />
        <bdi class="cut">{user.label}</bdi>
        {#if user.inactive}<span class="quiet">{t.deactivated}</span>{/if}
        {#if onremove}
          <Button kind="plain" small icon={X} label={t.removePerson(user.label)} onclick={() => remove(user.id)} />
        {/if}
      </div>
    {/snippet}
  </VirtualList>
</div>
{#if problem}
  <Notice kind="bad">
    {problem}
    {#snippet actions()}<Button small onclick={load}>{t.tryAgain}</Button>{/snippet}
  </Notice>
{:else if next}
  <div><Button small busy={loading} onclick={load}>{g.showMore}</Button></div>
{:else if loading}
  <Progress label={t.loading} />
{/if}

<style>
  .members {
    max-height: min(16rem, 40dvh);
    overflow: auto;
  }

  .user {
    display: flex;
    align-items: center;
    gap: var(--s2);
    min-height: 2.25rem;
  }

  bdi {
    flex: 1;
  }
</style>
