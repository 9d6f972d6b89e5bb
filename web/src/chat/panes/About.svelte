<script lang="ts">
  import { UserMinus, UserPlus } from 'lucide'
  import { onMount } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import Field from '../../ui/Field.svelte'
  import Progress from '../../ui/Progress.svelte'
  import { toastOnError, toast } from '../../ui/toasts.svelte'
  import { loadOnChange } from '../admin/resource.svelte'
  import Avatar from '../Avatar.svelte'
  import RetentionNote from '../channel/RetentionNote.svelte'
  import Topic from '../channel/Topic.svelte'
  import { channelLabel } from '../channels'
  import { listNavigation } from '../list-navigation'
  import { getNavigation } from '../navigation.svelte'
  import type { Channel, User, Workspace } from '../model/types'
  import RoleTag from '../people/RoleTag.svelte'
  import StatusEmoji from '../people/StatusEmoji.svelte'
  import { s } from '../sidebar/strings'
  import { t } from '../t'
  import { dayName } from '../time'
  import VirtualList from '../VirtualList.svelte'
  import ChannelActions from './ChannelActions.svelte'
  import ChannelNotifications from './ChannelNotifications.svelte'
  import Pane from './Pane.svelte'
  import TopicAuthor from './TopicAuthor.svelte'

  let { workspace, channel }: { workspace: Workspace; channel: Channel } = $props()
  const nav = getNavigation()

  let members = $state.raw<readonly User[]>([])
  let next = $state<string>()
  let loading = $state(true)
  let problem = $state('')
  let memberQuery = $state('')
  let requestId = 0
  let inviteQuery = $state('')
  let inviteField = $state<HTMLInputElement>()
  let found = $state.raw<readonly User[]>([])

  async function load(cursor?: string) {
    const request = ++requestId
    loading = true
    problem = ''
    try {
      const page = await workspace.members(channel.id, cursor, memberQuery.trim().replace(/^[@＠]/, ''))
      if (request !== requestId) return
      members = cursor ? [...members, ...page.items] : page.items
      next = page.next
    } catch (err) {
      if (request === requestId) problem = err instanceof Error ? err.message : String(err)
    } finally {
      if (request === requestId) loading = false
    }
  }

  const memberCount = $derived(channel.memberCount)
  loadOnChange(() => [memberQuery, memberCount], load)
  onMount(() => void (channel.direct || workspace.describe(channel.id).catch(() => undefined)))

  async function findUsers(query: string) {
    const { users } = query.trim()
      ? await workspace.find(query.trim(), { kinds: ['person'], limit: 50, patient: true })
      : { users: [] }
    const ids = users.map((user) => user.id)
    const joined = (await workspace.lookup?.membersAmong(channel.id, ids)) ?? new Set(members.map((m) => m.id))
    // Only admins choose a guest's channels.
    const addable = users.filter((user) => !joined.has(user.id) && (workspace.me.admin || !user.guest))
    if (query === inviteQuery) found = addable.slice(0, 6)
  }

  $effect(() => {
    toastOnError(findUsers(inviteQuery))
  })

  async function invite(user: User) {
    await workspace.invite(channel.id, [user.id])
    inviteQuery = ''
    inviteField?.focus()
    toast(t.invited([user.label]))
    await load()
  }

  function remove(user: User) {
    const { id, name } = channel
    async function run() {
      await workspace.remove(id, user.id)
      members = members.filter((m) => m.id !== user.id)
    }
    nav.confirm({ title: t.removePerson(user.label), text: t.confirmRemove(user.label, name), action: t.remove, run })
  }

  const canManageMembers = $derived(channel.isMember && !channel.direct && !channel.archived && !workspace.me.guest)
</script>

<Pane title={channel.direct ? t.aboutConversation : t.aboutChannel} about={channelLabel(channel)}>
  <div class="content">
    {#if channel.topic}
      <div>
        <p class="topic" dir="auto"><Topic text={channel.topic} /></p>
        {#key channel.topic}<TopicAuthor {workspace} channelId={channel.id} />{/key}
      </div>
    {/if}
    {#if channel.description}<p class="topic" dir="auto"><Topic text={channel.description} /></p>{/if}
    <p class="quiet">
      {channel.direct ? t.directAbout : channel.private ? t.privateAbout : t.publicAbout}
      {#if channel.default}{t.defaultChannelHint}{/if}
      {#if channel.announcement}{t.announcementHint}{/if}
      {t.since(dayName(channel.created))}
    </p>
    <RetentionNote {workspace} channelId={channel.id} editable={workspace.me.admin && !channel.direct} />
    <ChannelActions {workspace} {channel} />
    {#if channel.isMember && !channel.archived}<ChannelNotifications {workspace} {channel} />{/if}

    {#if canManageMembers}
      <Field label={t.invite} placeholder={t.name} type="search" bind:element={inviteField} bind:value={inviteQuery} />
      {#if found.length > 0}
        <ul>
          {#each found as user (user.id)}
            <li class="user">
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
    {#if memberQuery || channel.memberCount > 10}
      <Field label={s.findMembers} type="search" maxlength={80} bind:value={memberQuery} />
      {#if members.length === 0 && !loading && !problem}<p class="quiet">{t.nothingFound}</p>{/if}
    {/if}
    {#if problem}<p class="bad" role="alert">{problem}</p>{/if}
    <div {@attach listNavigation()}>
      <VirtualList items={members} key={(user) => user.id} rowRem={2.5} partial={!!next}>
        {#snippet row(user)}
          <div class="user">
            <Avatar {user} size={28} presence />
            <button
              class="name bare cut"
              aria-haspopup="dialog"
              onclick={(event) => nav.showUser(user, event.currentTarget)}
            >
              <bdi>{user.label}</bdi>
              {#if user.status}<StatusEmoji status={user.status} />{/if}
              <bdi class="quiet">{user.title}</bdi>
            </button>
            <RoleTag {user} />
            {#if user.id === workspace.me.id}
              <span class="quiet">{t.you}</span>
            {:else if canManageMembers && (channel.private || workspace.me.admin)}
              <Button
                kind="plain"
                small
                icon={UserMinus}
                label={t.removePerson(user.label)}
                onclick={() => remove(user)}
              />
            {/if}
          </div>
        {/snippet}
      </VirtualList>
    </div>
    {#if loading}<Progress label={t.loading} />{:else if next}<Button onclick={() => load(next)}>{t.more}</Button>{/if}
  </div>
</Pane>

<style>
  .content {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    grid-auto-rows: max-content;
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

  button {
    align-self: stretch;
  }

  button:hover bdi:first-child {
    text-decoration: underline;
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

  .user {
    display: flex;
    align-items: center;
    gap: var(--s3);
    min-height: 2.5rem;
  }

  .name {
    flex: 1;
  }
</style>
