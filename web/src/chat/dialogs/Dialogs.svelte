<script lang="ts">
  import { appsUi } from '../apps/lazy.svelte'
  import Viewer from '../files/Viewer.svelte'
  import type { Workspace } from '../model/types'
  import LoadFailed from '../LoadFailed.svelte'
  import { getNavigation } from '../navigation.svelte'
  import ProfileCard from '../people/ProfileCard.svelte'
  import Browse from './Browse.svelte'
  import Confirm from './Confirm.svelte'
  import NewChannel from './NewChannel.svelte'
  import NewMessage from './NewMessage.svelte'
  import ReactionList from './ReactionList.svelte'
  import Switcher from './Switcher.svelte'

  /** Renders the open dialog and overlay. */
  let { workspace }: { workspace: Workspace } = $props()
  const nav = getNavigation()

  const apps = $derived(appsUi(workspace))

  const onclose = () => (nav.dialog = undefined)
  const closeOverlay = () => (nav.overlay = undefined)

  // These dialogs are in the initial download, so that they catch keystrokes right after their shortcut.
  const bundled = { browse: Browse, create: NewChannel, direct: NewMessage, switcher: Switcher }
  const lazy = {
    dnd: () => import('./DoNotDisturb.svelte'),
    invite: () => import('../admin/invitations/Invite.svelte'),
    notifications: () => import('./NotificationSettings.svelte'),
    preferences: () => import('./Preferences.svelte'),
    profile: () => import('./EditProfile.svelte'),
    status: () => import('./SetStatus.svelte'),
  }
  const isLazy = (name?: string): name is keyof typeof lazy => !!name && name in lazy
</script>

{#if isLazy(nav.dialog)}
  {#key nav.dialog}
    {#await lazy[nav.dialog]() then { default: Current }}
      <Current {workspace} {onclose} />
    {:catch}<LoadFailed {onclose} />{/await}
  {/key}
{:else if nav.dialog === 'keys'}
  {#await import('./Keys.svelte') then { default: Keys }}<Keys {onclose} />{:catch}<LoadFailed {onclose} />{/await}
{:else if nav.dialog === 'settings'}
  {#await import('./ChannelSettings.svelte') then { default: ChannelSettings }}
    {#if nav.channel}{#key nav.channelId}<ChannelSettings {workspace} channel={nav.channel} {onclose} />{/key}{/if}
  {:catch}<LoadFailed {onclose} />{/await}
{:else if nav.dialog}
  {const Current = $derived(bundled[nav.dialog])}
  <Current {workspace} {onclose} />
{/if}

{#if apps}<apps.AppDialogs {workspace} />{/if}

{#key nav.overlay}
  {const overlay = nav.overlay}
  {#if overlay?.kind === 'confirm'}
    <Confirm confirmation={overlay} onclose={closeOverlay} />
  {:else if overlay?.kind === 'reactions'}
    <ReactionList {workspace} message={overlay.message} onclose={closeOverlay} />
  {:else if overlay?.kind === 'viewer'}
    <Viewer {workspace} files={overlay.files()} fileId={overlay.fileId} onclose={closeOverlay} />
  {:else if overlay?.kind === 'emoji'}
    {#await import('../emoji/ManageEmoji.svelte') then { default: ManageEmoji }}
      {#if workspace.emoji}<ManageEmoji {workspace} table={workspace.emoji} onclose={closeOverlay} />{/if}
    {:catch}<LoadFailed onclose={closeOverlay} />{/await}
  {:else if overlay?.kind === 'why'}
    {#await import('./WhyNotified.svelte') then { default: WhyNotified }}
      <WhyNotified {workspace} message={overlay.message} onclose={closeOverlay} />
    {:catch}<LoadFailed onclose={closeOverlay} />{/await}
  {:else if overlay?.kind === 'bookmark'}
    {#await import('../channel/EditBookmark.svelte') then { default: EditBookmark }}
      <EditBookmark {workspace} channel={overlay.channel} bookmark={overlay.bookmark} onclose={closeOverlay} />
    {:catch}<LoadFailed onclose={closeOverlay} />{/await}
  {:else if overlay?.kind === 'forward'}
    {#await import('../previews/Forward.svelte') then { default: Forward }}
      <Forward {workspace} message={overlay.message} onclose={closeOverlay} />
    {:catch}<LoadFailed onclose={closeOverlay} />{/await}
  {:else if overlay?.kind === 'retention'}
    {#await import('./Retention.svelte') then { default: Retention }}
      <Retention {workspace} channelId={overlay.channelId} period={overlay.period} onclose={closeOverlay} />
    {:catch}<LoadFailed onclose={closeOverlay} />{/await}
  {:else if overlay?.kind === 'time'}
    {#await import('../scheduled/ChooseTime.svelte') then { default: ChooseTime }}
      <ChooseTime {workspace} reminder={overlay.reminder} submit={overlay.submit} onclose={closeOverlay} />
    {:catch}<LoadFailed onclose={closeOverlay} />{/await}
  {:else if overlay?.kind === 'section'}
    {#await import('../sidebar/SectionName.svelte') then { default: SectionName }}
      <SectionName {workspace} sectionId={overlay.sectionId} channelId={overlay.channelId} onclose={closeOverlay} />
    {:catch}<LoadFailed onclose={closeOverlay} />{/await}
  {:else if overlay?.kind === 'group'}
    {#await import('../groups/GroupCard.svelte') then { default: GroupCard }}
      <GroupCard {workspace} group={overlay.group} anchor={overlay.anchor} onclose={closeOverlay} />
    {:catch}<LoadFailed onclose={closeOverlay} />{/await}
  {:else if overlay?.kind === 'user'}
    <ProfileCard user={overlay.user} anchor={overlay.anchor} onclose={closeOverlay} />
  {/if}
{/key}
