<script lang="ts">
  import { CalendarDays, EllipsisVertical, Files, Pin, Search, Video } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import Menu, { type MenuItem } from '../../ui/Menu.svelte'
  import { commandText } from '../messages/command-strings'
  import type { Channel } from '../model/types'
  import LoadFailed from '../LoadFailed.svelte'
  import { getNavigation } from '../navigation.svelte'
  import { t } from '../t'
  import DateJump from './DateJump.svelte'

  /** The buttons of a conversation's header. A phone has all but search in a menu, to leave room for the name. */
  let { channel, onjump }: { channel: Channel | undefined; onjump: (date: string) => void } = $props()
  const nav = getNavigation()
  const workspace = $derived(nav.workspace)

  let anchor = $state<HTMLElement>()
  let choosingDate = $state(false)
  let calling = $state(false)

  // An admin keeps the button while calls are off, because it leads to the settings.
  const canCall = $derived(channel?.canPost && (!workspace?.callsOff || workspace.me.admin))
  const items: (MenuItem & { pane?: string })[] = $derived([
    ...(canCall ? [{ label: commandText.startCall, icon: Video, onselect: () => (calling = true) }] : []),
    { label: t.pinnedMessages, icon: Pin, pane: 'pins', onselect: () => nav.togglePane('pins') },
    { label: t.files, icon: Files, pane: 'files', onselect: () => nav.togglePane('files') },
    { label: t.toDate, icon: CalendarDays, onselect: () => (choosingDate = !choosingDate) },
  ])
</script>

<div bind:this={anchor}>
  {#each nav.phone ? [] : items as { label, icon, pane, onselect } (icon)}
    <Button
      kind="plain"
      {icon}
      {label}
      aria-haspopup={pane ? undefined : 'dialog'}
      aria-pressed={pane ? nav.pane?.kind === pane : undefined}
      onclick={onselect}
    />
  {/each}
  <Button kind="plain" icon={Search} label={t.search} onclick={() => nav.search('')} />
  {#if nav.phone}<Menu icon={EllipsisVertical} label={t.conversationActions} align="end" {items} />{/if}
</div>

{#if choosingDate && anchor}<DateJump {anchor} {onjump} onclose={() => (choosingDate = false)} />{/if}
{#if calling && workspace && channel}
  {#await import('../calls/StartCall.svelte') then { default: StartCall }}
    <StartCall {workspace} {channel} onclose={() => (calling = false)} />
  {:catch}<LoadFailed onclose={() => (calling = false)} />{/await}
{/if}

<style>
  div {
    display: flex;
    gap: inherit;
  }
</style>
