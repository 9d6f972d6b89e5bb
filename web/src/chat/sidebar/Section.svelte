<script lang="ts">
  import { BellOff, ChevronDown, ChevronRight, Ellipsis, Pencil, X } from 'lucide'
  import type { Snippet } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import Icon from '../../ui/Icon.svelte'
  import { toastOnError } from '../../ui/toasts.svelte'
  import ChannelIcon from '../ChannelIcon.svelte'
  import { isUnread } from '../channels'
  import { filtered, stable, summed } from '../model/chunked.svelte'
  import type { Channel, Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import StatusEmoji from '../people/StatusEmoji.svelte'
  import { t } from '../t'
  import VirtualList from '../VirtualList.svelte'
  import Row from './Row.svelte'
  import type { ListedSection } from './sections'

  interface Props {
    workspace: Workspace
    section: ListedSection
    onmenu: (heading: HTMLElement) => void
    /** The button next to the title. */
    children: Snippet
  }

  /** A list of conversations. When collapsed, it shows only the unread ones and the current one. */
  let { workspace, section, onmenu, children }: Props = $props()
  const nav = getNavigation()

  const { id, title, collapsed: stored } = $derived(section)
  const channels = stable(() => section.channels)
  let collapsed = $derived(stored)
  const isNew = (channel: Channel) => !!workspace.channelNotices?.added(channel.id)
  const notable = filtered(channels, (c) => isUnread(c) || isNew(c) || c.id === nav.channelId)
  const shown = $derived(collapsed ? notable() : channels())

  let focusedId = $derived(nav.channelId)
  const tabStop = $derived(shown.find((c) => c.id === focusedId) ?? shown[0])

  let heading = $state<HTMLElement>()
  let list = $state<VirtualList<Channel>>()

  const sumBadges = (direct: boolean) =>
    summed(
      () => shown,
      (c) => (c.direct === direct ? c.mentions : 0),
    )
  const [inDirects, inChannels] = [sumBadges(true), sumBadges(false)]

  /** A row counts as off-screen while less of it than this is visible. */
  const visiblePx = 16

  function offscreenRange(above: boolean): [from: number, to: number] {
    const [from, to] = list?.visibleRange(-visiblePx) ?? [0, Infinity]
    return above ? [0, from] : [to, Infinity]
  }

  export function countOffscreen(direct: boolean, above: boolean): number {
    return (direct ? inDirects : inChannels)(...offscreenRange(above))
  }

  export async function revealOffscreen(direct: boolean, above: boolean): Promise<void> {
    const withBadge = shown.slice(...offscreenRange(above)).filter((c) => c.direct === direct && c.mentions > 0)
    const nearest = withBadge.at(above ? -1 : 0)
    if (nearest) (await list?.reveal(nearest))?.querySelector('a')?.focus()
  }

  function toggle() {
    collapsed = !collapsed
    // Without a connection, the change applies only to this page.
    workspace.sections.change(id, { collapsed }).catch(() => undefined)
  }

  const partner = (channel: Channel) => (channel.users.length === 1 ? channel.users[0] : undefined)
  const isSelf = (channel: Channel) => channel.direct && partner(channel)?.id === workspace.me.id

  function describe(channel: Channel) {
    const parts = [
      channel.name,
      isNew(channel) && t.new,
      isSelf(channel) && t.you,
      (!channel.direct || channel.muted) && channel.mentions > 0 && t.mentions(channel.mentions), // first, to match the visible badge
      !channel.direct && channel.private && t.privateChannel,
      channel.unread > 0 && t.unread(channel.unread),
      channel.hasDraft && t.draft,
      channel.muted && t.muted,
      channel.deactivated ? t.deactivated : t.presence[partner(channel)?.presence ?? 'unknown'],
    ]
    return parts.filter(Boolean).join(', ')
  }
</script>

<nav aria-label={title}>
  <div class="heading" data-section={id} bind:this={heading}>
    <h2>
      <button class="bare" aria-expanded={!collapsed} onclick={toggle}>
        <Icon icon={collapsed ? ChevronRight : ChevronDown} size={16} /><bdi class="cut">{title}</bdi>
      </button>
    </h2>
    <Button
      class="options"
      kind="plain"
      small
      icon={Ellipsis}
      label={t.sectionOptions}
      aria-haspopup="menu"
      onclick={() => heading && onmenu(heading)}
    />
    {@render children()}
  </div>
  <VirtualList bind:this={list} items={shown} key={(c) => c.id} rowRem={nav.phone ? 2.75 : 1.9} keep={tabStop}>
    {#snippet row(channel)}
      {const status = $derived(partner(channel)?.status)}
      <div data-channel={channel.id}>
        <Row
          label={describe(channel)}
          current={channel.id === nav.channelId}
          unread={isUnread(channel) || isNew(channel)}
          count={channel.mentions}
          tabStop={channel === tabStop}
          onfocusin={() => (focusedId = channel.id)}
          href={nav.href({ channelId: channel.id })}
          onclick={() => nav.openChannel(channel.id)}
        >
          <ChannelIcon {channel} size={16} />
          <bdi class="cut" title={channel.name}>{channel.name}</bdi>
          {#if isNew(channel)}<small class="new">{t.new}</small>{/if}
          {#if isSelf(channel)}<small>{t.you}</small>{/if}
          {#if channel.deactivated}<small>{t.deactivated}</small>{/if}
          {#if status}<StatusEmoji {status} />{/if}
          {#if channel.hasDraft && channel.id !== nav.channelId}<Icon icon={Pencil} size={13} />{/if}
          {#if channel.muted}<Icon icon={BellOff} size={13} />{/if}
        </Row>
        {#if channel.direct}
          <span class="close">
            <Button
              kind="plain"
              small
              icon={X}
              tabindex={-1}
              label={t.closeConversationWith(channel.name)}
              onclick={() => toastOnError(nav.closeDirect(channel.id))}
            />
          </span>
        {/if}
      </div>
    {/snippet}
  </VirtualList>
</nav>

<style>
  nav {
    padding-top: var(--s2);
  }

  .heading,
  h2 button,
  [data-channel] {
    display: flex;
    align-items: center;
  }

  h2 {
    flex: 1;
    min-width: 0;
    color: var(--quiet);
    font-size: var(--small);
  }

  h2 button {
    gap: calc(var(--s2) + 2px);
    width: 100%;
    min-height: var(--control);
    padding-inline: calc(var(--s2) + 2px);
    border-radius: var(--round);
    outline-offset: -2px;
  }

  .close {
    display: none;
  }

  /* On a touch screen, the details pane has this button. With a keyboard, the row's menu has it. */
  @media (hover: hover) {
    .heading:not(:hover, :focus-within) :global(.options) {
      opacity: 0;
    }

    [data-channel]:hover .close {
      display: flex;
    }
  }

  small.new {
    color: var(--accent);
    font-weight: var(--strong);
  }
</style>
