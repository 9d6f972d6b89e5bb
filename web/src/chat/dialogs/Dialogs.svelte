<script lang="ts">
  import { appsUi } from '../apps/lazy.svelte'
  import Viewer from '../files/Viewer.svelte'
  import type { Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import ProfileCard from '../people/ProfileCard.svelte'
  import Browse from './Browse.svelte'
  import ChannelSettings from './ChannelSettings.svelte'
  import Confirm from './Confirm.svelte'
  import DoNotDisturb from './DoNotDisturb.svelte'
  import EditProfile from './EditProfile.svelte'
  import NewChannel from './NewChannel.svelte'
  import NewMessage from './NewMessage.svelte'
  import ReactionList from './ReactionList.svelte'
  import SetStatus from './SetStatus.svelte'
  import Switcher from './Switcher.svelte'

  /** Renders the open dialog and overlay. */
  let { workspace }: { workspace: Workspace } = $props()
  const nav = getNavigation()

  const apps = $derived(appsUi(workspace))

  const onclose = () => (nav.dialog = undefined)
  const closeOverlay = () => (nav.overlay = undefined)

  // Dialogs with text input are not lazy-loaded, so that they catch keystrokes right after their shortcut.
  const bundled = {
    browse: Browse,
    create: NewChannel,
    direct: NewMessage,
    dnd: DoNotDisturb,
    profile: EditProfile,
    status: SetStatus,
    switcher: Switcher,
  }
</script>

{#if nav.dialog === 'preferences'}
  {#await import('./Preferences.svelte') then { default: Preferences }}<Preferences {workspace} {onclose} />{/await}
{:else if nav.dialog === 'notifications'}
  {#await import('./NotificationSettings.svelte') then { default: Settings }}<Settings {workspace} {onclose} />{/await}
{:else if nav.dialog === 'invite'}
  {#await import('../admin/invitations/Invite.svelte') then { default: Invite }}<Invite {workspace} {onclose} />{/await}
{:else if nav.dialog === 'keys'}
  {#await import('./Keys.svelte') then { default: Keys }}<Keys {onclose} />{/await}
{:else if nav.dialog === 'settings'}
  {#if nav.channel}{#key nav.channelId}<ChannelSettings {workspace} channel={nav.channel} {onclose} />{/key}{/if}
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
    {/await}
  {:else if overlay?.kind === 'why'}
    {#await import('./WhyNotified.svelte') then { default: WhyNotified }}
      <WhyNotified {workspace} message={overlay.message} onclose={closeOverlay} />
    {/await}
  {:else if overlay?.kind === 'bookmark'}
    {#await import('../channel/EditBookmark.svelte') then { default: EditBookmark }}
      <EditBookmark {workspace} channel={overlay.channel} bookmark={overlay.bookmark} onclose={closeOverlay} />
    {/await}
  {:else if overlay?.kind === 'forward'}
    {#await import('../previews/Forward.svelte') then { default: Forward }}
      <Forward {workspace} message={overlay.message} onclose={closeOverlay} />
    {/await}
  {:else if overlay?.kind === 'retention'}
    {#await import('./Retention.svelte') then { default: Retention }}
      <Retention {workspace} channelId={overlay.channelId} period={overlay.period} onclose={closeOverlay} />
    {/await}
  {:else if overlay?.kind === 'time'}
    {#await import('../scheduled/ChooseTime.svelte') then { default: ChooseTime }}
      <ChooseTime {workspace} reminder={overlay.reminder} submit={overlay.submit} onclose={closeOverlay} />
    {/await}
  {:else if overlay?.kind === 'section'}
    {#await import('../sidebar/SectionName.svelte') then { default: SectionName }}
      <SectionName {workspace} sectionId={overlay.sectionId} channelId={overlay.channelId} onclose={closeOverlay} />
    {/await}
  {:else if overlay?.kind === 'group'}
    {#await import('../groups/GroupCard.svelte') then { default: GroupCard }}
      <GroupCard {workspace} group={overlay.group} anchor={overlay.anchor} onclose={closeOverlay} />
    {/await}
  {:else if overlay?.kind === 'user'}
    <ProfileCard user={overlay.user} anchor={overlay.anchor} onclose={closeOverlay} />
  {/if}
{/key}
