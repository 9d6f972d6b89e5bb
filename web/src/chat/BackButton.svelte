<script lang="ts">
  import { ArrowLeft } from 'lucide'
  import Button from '../ui/Button.svelte'
  import Badge from './Badge.svelte'
  import type { Channel } from './model/types'
  import { getNavigation } from './navigation.svelte'
  import { t } from './t'

  /** Leaves a screen that hides the sidebar. It counts the unread direct messages and mentions of all workspaces. */
  let { label, except, onclick }: { label: string; except?: Channel; onclick: () => void } = $props()
  const nav = getNavigation()

  const count = $derived(
    nav.app.workspaces.reduce((sum, ws) => sum + ws.mentions, 0) - (except?.isMember ? except.mentions : 0),
  )
</script>

<div>
  <Button kind="plain" icon={ArrowLeft} {label} title={count ? `${label}, ${t.unreadCount(count)}` : label} {onclick} />
  {#if count}<span aria-hidden="true"><Badge {count} /></span>{/if}
</div>

<style>
  div {
    position: relative;
    display: flex;
    align-items: center;
  }

  /* A tap on the count also goes back. */
  div :global(button::after) {
    content: '';
    position: absolute;
    inset: 0;
  }

  span {
    display: flex;
    margin-inline: calc(-1 * var(--s2)) var(--s1);
  }
</style>
