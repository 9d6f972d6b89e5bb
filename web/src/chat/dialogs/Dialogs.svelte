<script lang="ts">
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
{:else if nav.dialog === 'keys'}
  {#await import('./Keys.svelte') then { default: Keys }}<Keys {onclose} />{/await}
{:else if nav.dialog === 'settings'}
  {#if nav.channel}{#key nav.channelId}<ChannelSettings {workspace} channel={nav.channel} {onclose} />{/key}{/if}
{:else if nav.dialog}
  {const Current = $derived(bundled[nav.dialog])}
  <Current {workspace} {onclose} />
{/if}

{#key nav.overlay}
  {const overlay = nav.overlay}
  {#if overlay?.kind === 'confirm'}
    <Confirm confirmation={overlay} onclose={closeOverlay} />
  {:else if overlay?.kind === 'reactions'}
    <ReactionList {workspace} message={overlay.message} onclose={closeOverlay} />
  {:else if overlay}
    <ProfileCard user={overlay.user} anchor={overlay.anchor} onclose={closeOverlay} />
  {/if}
{/key}
