<script lang="ts">
  import { Bell, BellOff, LogOut, UserMinus, UserPlus } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import Field from '../../ui/Field.svelte'
  import Progress from '../../ui/Progress.svelte'
  import { toastOnError, toast } from '../../ui/toasts.svelte'
  import Avatar from '../Avatar.svelte'
  import { getNavigation } from '../navigation.svelte'
  import type { Channel, User, Problem, Workspace } from '../model/types'
  import { t } from '../t'
  import { dayName } from '../time'
  import Pane from './Pane.svelte'

  let { workspace, channel }: { workspace: Workspace; channel: Channel } = $props()
  const nav = getNavigation()

  let members = $state.raw<readonly User[]>([])
  let next = $state<string>()
  let loading = $state(true)
  let problem = $state('')
  let inviteQuery = $state('')
  let found = $state.raw<readonly User[]>([])

  async function load(cursor?: string) {
    loading = true
    problem = ''
    try {
      const page = await workspace.members(channel.id, cursor)
      members = cursor ? [...members, ...page.items] : page.items
      next = page.next
    } catch (err) {
      problem = err instanceof Error ? err.message : String(err)
    } finally {
      loading = false
    }
  }

  void load()

  async function findUsers(query: string) {
    const { users } = query.trim() ? await workspace.find(query.trim(), { kinds: ['person'], limit: 6 }) : { users: [] }
    if (query === inviteQuery) found = users.filter((user) => !members.some((m) => m.id === user.id))
  }

  $effect(() => {
    toastOnError(findUsers(inviteQuery))
  })

  async function invite(user: User) {
    await workspace.invite(channel.id, [user.id])
    inviteQuery = ''
    toast(t.invited(user.label))
    await load()
  }

  async function remove(user: User) {
    if (!confirm(t.confirmRemove(user.label, channel.name))) return
    await workspace.remove(channel.id, user.id)
    members = members.filter((m) => m.id !== user.id)
  }

  async function leave() {
    if (!confirm(t.confirmLeave(channel.name))) return
    try {
      await workspace.leave(channel.id)
    } catch (err) {
      if ((err as Problem).kind !== 'conflict') throw err
      if (!confirm(t.leaveLast(channel.name))) return
      await workspace.leave(channel.id, true)
    }
    nav.openWorkspace(workspace)
  }
</script>

<Pane title={t.aboutChannel} about="#{channel.name}">
  <div class="content">
    {#if channel.topic}<p class="topic" dir="auto">{channel.topic}</p>{/if}
    <p class="quiet">{channel.private ? t.privateAbout : t.publicAbout} {t.since(dayName(channel.created))}</p>

    {#if channel.isMember}
      <div class="buttons">
        <Button icon={channel.muted ? Bell : BellOff} onclick={() => workspace.mute(channel.id, !channel.muted)}>
          {channel.muted ? t.unmute : t.mute}
        </Button>
        <Button icon={LogOut} onclick={() => toastOnError(leave())}>{t.leave}</Button>
      </div>

      <Field label={t.invite} placeholder={t.name} type="search" bind:value={inviteQuery} />
      {#if found.length > 0}
        <ul>
          {#each found as user (user.id)}
            <li>
              <Avatar {user} size={28} presence />
              <bdi class="name cut" title="@{user.name}">{user.label}</bdi>
              <Button small icon={UserPlus} onclick={() => toastOnError(invite(user))}>{t.add}</Button>
            </li>
          {/each}
        </ul>
      {:else if inviteQuery.trim()}
        <p class="quiet">{t.noUsersFound}</p>
      {/if}
    {/if}

    <h2>{t.memberCount(channel.memberCount)}</h2>
    {#if problem}<p class="bad" role="alert">{problem}</p>{/if}
    <ul>
      {#each members as user (user.id)}
        <li>
          <Avatar {user} size={28} presence />
          <bdi class="name cut" title="@{user.name}">{user.label}</bdi>
          {#if user.id === workspace.me.id}
            <span class="quiet">{t.you}</span>
          {:else if channel.private && channel.isMember}
            <Button
              kind="plain"
              small
              icon={UserMinus}
              label={t.removePerson(user.label)}
              onclick={() => toastOnError(remove(user))}
            />
          {/if}
        </li>
      {/each}
    </ul>
    {#if loading}<Progress label={t.loading} />{:else if next}<Button onclick={() => load(next)}>{t.more}</Button>{/if}
  </div>
</Pane>

<style>
  .content {
    display: grid;
    flex: 1;
    align-content: start;
    gap: var(--s3);
    min-height: 0;
    padding: var(--s4);
    overflow: hidden auto;
  }

  .topic {
    overflow-wrap: anywhere;
  }

  .quiet {
    color: var(--quiet);
    font-size: var(--small);
  }

  .bad {
    color: var(--bad);
  }

  .buttons {
    display: flex;
    flex-wrap: wrap;
    gap: var(--s2);
  }

  h2 {
    padding-top: var(--s2);
    font-size: var(--body);
  }

  ul {
    margin: 0;
    padding: 0;
    list-style: none;
  }

  li {
    display: flex;
    align-items: center;
    gap: var(--s3);
    min-height: 2.5rem;
  }

  .name {
    flex: 1;
  }
</style>
