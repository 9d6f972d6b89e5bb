<script lang="ts">
  import { ArrowDown, ArrowUp } from 'lucide'
  import { tick, untrack, type Snippet } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import Empty from '../../ui/Empty.svelte'
  import Progress from '../../ui/Progress.svelte'
  import { toastOnError } from '../../ui/toasts.svelte'
  import { passesArrows } from '../focus'
  import { isComposing, shortcutKey } from '../keyboard'
  import LoadFailed from '../LoadFailed.svelte'
  import { getNavigation } from '../navigation.svelte'
  import type { Ephemeral, Message, Timeline } from '../model/types'
  import { plain } from '../plain'
  import { t } from '../t'
  import { dayName, dayOf } from '../time'
  import { startEdit } from './actions'
  import { firstBelow, ScrollAnchor } from './anchor'
  import { commandText } from './command-strings'
  import MessageRow from './Message.svelte'

  interface Props {
    timeline: Timeline
    label: string
    /** The ID of the message below the "New" divider. */
    firstUnread?: string
    /** The message to scroll to, and optionally to focus. `visit` distinguishes repeated jumps to the same message. */
    target?: { readonly messageId: string; readonly visit: number; readonly focus: boolean }
    /** True while a target is loading. The messages that appear until then stay unread. */
    seeking?: boolean
    inThread?: boolean
    /** The unread count, shown on the jump button while the user is scrolled up. */
    unread?: number
    /** Content shown above the first message of the history. */
    start?: Snippet
    /** Called on Escape, to return focus to the composer. */
    onleave?: () => void
  }

  let {
    timeline,
    label,
    firstUnread = '',
    target,
    seeking = false,
    inThread = false,
    unread = 0,
    start,
    onleave,
  }: Props = $props()
  const nav = getNavigation()

  /** The number of rows rendered per batch, and the number rendered above a jump target. */
  const step = 30
  const lead = 10
  /** The minimum and maximum content rendered above and below the viewport, in viewport heights. */
  const minOverscan = 1.5
  const maxOverscan = 5

  /** The height of the area that the sticky date covers. */
  const stickyDatePx = 32

  /** Consecutive messages from one author within this time are grouped. */
  const groupWindowMs = 5 * 60_000

  const items = $derived(timeline.items)
  const ephemerals = $derived(nav.workspace?.commands?.ephemerals(timeline) ?? [])

  // The list is virtualized. It renders the messages from `head` to `tail`, or to the end if there is no `tail`.
  const begin = untrack(() => around(indexOf(target?.messageId || timeline.position?.messageId || firstUnread)))
  let head = $state.raw(begin.head)
  let tail = $state.raw(begin.tail)

  const from = $derived(Math.max(0, locate(head)))
  const to = $derived.by(() => {
    const last = locate(tail)
    return last < 0 ? items.length : last + 1
  })
  const rows = $derived(items.slice(from, to))
  const complete = $derived(to === items.length && (timeline.atEnd || !!timeline.provisional))
  const disconnected = $derived(nav.workspace?.status === 'offline' || nav.workspace?.status === 'reconnecting')

  let box = $state<HTMLElement>()
  let list = $state<HTMLElement>()
  let anchor: ScrollAnchor | undefined
  let pointed = $state('')
  let active = $state('')
  let scrolledUp = $state(false)
  /** The time of the top visible message, or 0 while no date needs to be shown above the list. */
  let topTime = $state(0)
  /** True if messages above the viewport are unread. Nothing becomes read until the user sees or skips them. */
  let unreadAbove = $state(false)
  /** True if the user has scrolled down or jumped to the end since the last frame. */
  let skipped = false
  let marked = ''
  let busy = false
  let placed = false
  let wasProvisional = false
  let visited: number | undefined
  let earlier = untrack(() => timeline.position)

  /** Returns the index of a range boundary, or of its successor if it was deleted, or -1 if it is outside the window. */
  function locate(boundary: Message | undefined) {
    if (!boundary) return -1
    const at = items.findIndex((m) => m.key === boundary.key)
    if (at >= 0) return at
    const next = items.findIndex((m) => m.id > boundary.id)
    return next > 0 ? next : -1
  }

  function indexOf(messageId: string) {
    return messageId ? items.findIndex((m) => m.id === messageId) : -1
  }

  /** Returns the range to render around an index. -1 means the end. */
  function around(index: number) {
    const at = index < 0 ? items.length - 1 : index
    return {
      head: items[Math.max(0, at - (index < 0 ? step : lead))],
      tail: at + step >= items.length - 1 ? undefined : items[at + step],
    }
  }

  /** Scrolls a message to near the top of the viewport, or scrolls to the end if it is not loaded. */
  async function scrollToMessage(messageId: string, offset?: number) {
    const at = indexOf(messageId)
    ;({ head, tail } = around(at))
    await tick()
    if (!box || !anchor || !list) return
    const row = at < 0 ? undefined : list.children[at - from]
    if (row) anchor.place(row, offset ?? box.clientHeight / 5, complete)
    else {
      box.scrollTop = box.scrollHeight
      anchor.reset(complete)
    }
    drawn = false
    scheduleUpdate()
  }

  // When the first messages arrive, scroll to the target, the user's earlier position, the first unread message or the
  // end, in that order of preference. After that, scroll only for a new target, or when the server's messages replace provisional ones.
  $effect(() => {
    // Unsent messages are shown before the history has loaded.
    if (!box || !items.some((m) => m.id || timeline.atEnd)) return
    const replaced = wasProvisional && !timeline.provisional
    wasProvisional = !!timeline.provisional
    if (replaced) visited = undefined
    const wanted = target && target.visit !== visited && indexOf(target.messageId) >= 0 ? target : undefined
    if (placed && !wanted && !(replaced && (firstUnread || earlier))) return
    untrack(() => {
      placed = true
      visited = wanted?.visit
      pointed = ''
      const place = wanted ?? (earlier && indexOf(earlier.messageId) >= 0 ? earlier : { messageId: firstUnread })
      void scrollToMessage(place.messageId, place === earlier ? earlier.offset : undefined).then(() => {
        pointed = wanted?.messageId ?? ''
        if (wanted?.focus)
          list?.children[indexOf(pointed) - from]?.querySelector('article')?.focus({ preventScroll: true })
      })
    })
  })

  // Restore the scroll position after the DOM updates and before the browser paints.
  $effect(() => {
    void rows
    void timeline.atEnd
    void disconnected
    untrack(() => {
      if (placed) restore()
    })
  })

  /** Keeps the scroll position. At the end, it follows new messages until an unseen one would leave the viewport. */
  function restore() {
    if (!anchor || !box) return
    const followed = anchor.atEnd
    anchor.restore(complete)
    const held =
      followed && !skipped && !unreadAbove && box.clientHeight > 0 ? timeline.holdAt || timeline.nextUnread : ''
    const row = list?.children[indexOf(held) - from]
    if (held && row && row.getBoundingClientRect().top < box.getBoundingClientRect().top) {
      anchor.place(row, stickyDatePx, complete)
      timeline.atBottom = anchor.atEnd
    }
    scheduleUpdate()
  }

  let frame = 0
  /**
   * False until the first frame after a jump, which renders only the visible rows. The second frame adds the overscan.
   */
  let drawn = false

  /** Schedules one update of the rendered range and the read position for the next frame. */
  function scheduleUpdate() {
    frame ||= requestAnimationFrame(() => {
      frame = 0
      // A pane can hide the list, which then has no height. Its messages must stay unread.
      if (!box?.clientHeight || !anchor || !placed) return
      updateTopTime(box)
      fill(box, drawn ? minOverscan : 0)
      markVisibleRead(box)
      if (!drawn) scheduleUpdate()
      drawn = true
    })
  }

  function fill(box: HTMLElement, minOverscan: number) {
    if (!list) return
    const height = box.clientHeight
    const edge = box.getBoundingClientRect()
    const above = box.scrollTop
    const under = box.scrollHeight - above - height
    if (above <= minOverscan * height) {
      if (from > 0) head = items[Math.max(0, from - step)]
      else if (!timeline.atStart) {
        // Render the page as it arrives. The first row then shrinks, and at the top there is no room to correct that.
        head = undefined
        load(() => timeline.older())
      }
    } else if (above > maxOverscan * height) {
      head = rows[firstBelow(list.children, edge.top - (maxOverscan - 1) * height)] ?? head
    }
    if (under <= minOverscan * height) {
      if (to < items.length) tail = to + step >= items.length ? undefined : items[to - 1 + step]
      else if (!timeline.atEnd) load(() => timeline.newer())
    } else if (under > maxOverscan * height) {
      tail = rows[firstBelow(list.children, edge.bottom + (maxOverscan - 1) * height)] ?? tail
    }
  }

  function load(more: () => Promise<void>) {
    if (busy || disconnected || timeline.provisional) return
    busy = true
    toastOnError(
      more().finally(() => {
        busy = false
        scheduleUpdate()
      }),
    )
  }

  const isWatched = () => document.visibilityState === 'visible' && document.hasFocus() && !!box?.clientHeight

  /** Records the scroll position, and marks the visible messages as read if the page is visible and focused. */
  function markVisibleRead(box: HTMLElement) {
    if (!list) return
    const edge = box.getBoundingClientRect()
    const at = firstBelow(list.children, edge.top + 4)
    const first = rows[at]?.id
    const offset = (list.children[at]?.getBoundingClientRect().top ?? 0) - edge.top
    scrolledUp = !(complete && anchor?.atEnd)
    timeline.atBottom = !scrolledUp
    if (timeline.provisional || seeking) return
    timeline.position = scrolledUp && first ? { messageId: first, offset } : undefined
    const last = rows.slice(0, firstBelow(list.children, edge.bottom + 4)).findLast((m) => m.id)?.id
    if (last && (skipped || (isWatched() && `${first} ${last}` !== marked))) {
      if (skipped) timeline.markRead(last)
      else timeline.markSeen(first || last, last)
      marked = `${first} ${last}`
    }
    skipped = false
    unreadAbove = !!first && timeline.hasUnreadBefore(first)
  }

  // The read position can also change on another device.
  $effect(() => {
    void unread
    void seeking
    untrack(scheduleUpdate)
  })

  function onScroll() {
    const moved = anchor?.scrolled(complete) ?? 0
    if (Math.abs(moved) > 1) [timeline.holdAt, earlier] = ['', undefined]
    skipped ||= moved > 1 && !unreadAbove && isWatched()
    scheduleUpdate()
  }

  async function toUnread() {
    if (timeline.hasUnreadBefore(timeline.nextUnread) || !timeline.nextUnread) await timeline.toUnread()
    await scrollToMessage(timeline.nextUnread || firstUnread)
  }

  /** Finds the top visible message. Its date sticks to the top unless a date heading is there. */
  function updateTopTime(box: HTMLElement) {
    if (!list) return
    const edge = box.getBoundingClientRect().top
    const at = firstBelow(list.children, edge + stickyDatePx)
    const row = list.children[at]
    const heading = row?.querySelector('.day span')
    const covered = !!row && (heading ?? row).getBoundingClientRect().top < edge + (heading ? 0 : stickyDatePx)
    topTime = (covered && rows[at]?.time) || 0
  }

  function watch(element: HTMLElement) {
    const firstMayShrink = () => from === 0 && !timeline.atStart
    anchor = new ScrollAnchor(element, () => (list ?? element).children, firstMayShrink)
    // Runs between layout and paint, for example when images or fonts load or the on-screen keyboard opens.
    const size = new ResizeObserver(() => {
      timeline.watched = isWatched()
      if (placed) restore()
    })
    size.observe(element)
    for (const part of element.children) size.observe(part)
    const toggled = () => anchor?.reset(complete)
    element.addEventListener('messagetoggle', toggled)
    const back = () => {
      timeline.watched = isWatched()
      scheduleUpdate()
    }
    addEventListener('focus', back)
    addEventListener('blur', back)
    document.addEventListener('visibilitychange', back)
    return () => {
      size.disconnect()
      element.removeEventListener('messagetoggle', toggled)
      removeEventListener('focus', back)
      removeEventListener('blur', back)
      document.removeEventListener('visibilitychange', back)
      cancelAnimationFrame(frame)
      frame = 0
    }
  }

  /** Scrolls to the newest message. Unread messages that end up above the viewport stay unread. */
  export async function showEnd() {
    timeline.holdAt = ''
    if (!timeline.atEnd) await timeline.toEnd()
    await scrollToMessage('')
    // This cannot wait for the next frame, because `restore` would scroll back to those messages.
    if (box?.clientHeight) markVisibleRead(box)
  }

  /** Jumps to the newest message, and so skips the unread ones before it. */
  async function toEnd() {
    await showEnd()
    skipped = true
  }

  /** Moves focus to the last message. */
  export function focusLast() {
    const last = list?.lastElementChild?.querySelector<HTMLElement>('article')
    last?.focus()
  }

  /** Edits the user's last message. If there is none to edit, it moves focus to the list instead. */
  export async function editLast() {
    const message = timeline.atEnd ? items.findLast((m) => m.mine && !m.deleted) : undefined
    if (message?.state === 'sending') return
    if (!message?.canEdit) return focusLast()
    if (!rows.includes(message)) await scrollToMessage(message.id)
    startEdit(nav, message, inThread)
  }

  function onKeydown(event: KeyboardEvent) {
    const row = (event.target as Element).closest('article')
    if (!row || !box || event.ctrlKey || event.metaKey || event.altKey) return
    if (event.defaultPrevented || isComposing(event) || (event.shiftKey && event.key === 'Escape')) return
    if (event.key === 'Escape') onleave?.()
    else if (event.target !== row && !(event.key.startsWith('Arrow') && passesArrows(event.target as Element, row)))
      return
    else {
      const all = [...box.querySelectorAll<HTMLElement>('article')]
      const at = all.indexOf(row)
      const next = { arrowup: at - 1, arrowdown: at + 1, j: at + 1, k: at - 1 }[shortcutKey(event)]
      if (next === undefined) return
      if (next >= all.length && complete) onleave?.()
      all[next]?.focus()
    }
    event.preventDefault()
  }

  const reachable = $derived(rows.some((m) => m.key === active) ? active : rows.at(-1)?.key)

  function startsDay(message: Message, before: Message | undefined) {
    return !before || dayOf(before.time) !== dayOf(message.time)
  }

  function follows(message: Message, before: Message | undefined) {
    return (
      !!before &&
      !before.deleted &&
      before.author.id === message.author.id &&
      message.time - before.time < groupWindowMs &&
      message.id !== firstUnread &&
      !startsDay(message, before) &&
      ephemeralsBetween(before, message).length === 0
    )
  }

  /** Returns the ephemeral messages between two neighbors. A missing neighbor is the start or end of the history. */
  function ephemeralsBetween(before: Message | undefined, after: Message | undefined) {
    if ((!before && !timeline.atStart) || (!after && !timeline.atEnd)) return []
    return ephemerals.filter(({ time }) => time >= (before?.time ?? 0) && time < (after?.time ?? Infinity))
  }

  function dismiss(id: string) {
    nav.workspace?.commands?.dismiss(id)
    onleave?.()
  }

  /** The newest message, if it is from another user, for screen readers to announce. */
  const announcement = $derived.by(() => {
    const last = items.at(-1)
    const ephemeral = ephemeralsBetween(last, undefined).at(-1)
    if (ephemeral)
      return `${commandText.onlyYou}. ${t.saidBy(ephemeral.author?.label ?? 'Parley', ephemeral.text.slice(0, 300))}`
    return placed && complete && last && !last.mine && !last.deleted
      ? t.saidBy(last.author.label, plain(last, nav.workspace).slice(0, 300))
      : ''
  })
</script>

{#snippet ephemeralRows(messages: readonly Ephemeral[])}
  {#each messages as message (message.id)}
    {#await import('./EphemeralMessage.svelte') then { default: EphemeralMessage }}
      <EphemeralMessage {message} ondismiss={() => dismiss(message.id)} />
    {:catch}<LoadFailed />{/await}
  {/each}
{/snippet}

<div class="frame">
  <!-- svelte-ignore a11y_no_noninteractive_element_interactions -->
  <section
    class="box"
    bind:this={box}
    {@attach watch}
    aria-label={label}
    data-messages
    onscroll={onScroll}
    onkeydown={onKeydown}
  >
    <div class={['top', { inThread }]}>
      {#if timeline.atStart && from === 0 && (!timeline.loading || timeline.provisional)}
        {@render start?.()}
        {@render ephemeralRows(ephemeralsBetween(undefined, items[0]))}
      {:else if items.length > 0 && from === 0 && (disconnected || timeline.problem)}
        {#if inThread}{@render start?.()}{/if}
        <p class="missing">
          {t.olderNotLoaded}
          {#if !disconnected}<Button small onclick={() => toastOnError(timeline.reload())}>{t.tryAgain}</Button>{/if}
        </p>
      {:else if items.length > 0}
        <div class="loading"><Progress label={t.loadingOlder} /></div>
      {/if}
    </div>
    <div bind:this={list}>
      {#each rows as message, i (message.key)}
        {const before = $derived(rows[i - 1] ?? items[from - 1])}
        <div class="row" onfocusin={() => (active = message.key)}>
          {#if startsDay(message, before)}
            <h2 class="day"><span>{dayName(message.time)}</span></h2>
          {/if}
          {#if firstUnread && message.id === firstUnread}
            <div class="new" role="separator" aria-label={t.newMessages}><span>{t.new}</span></div>
          {/if}
          <MessageRow
            {message}
            {inThread}
            follows={follows(message, before)}
            pointed={!!pointed && message.id === pointed}
            reachable={message.key === reachable}
          />
          {@render ephemeralRows(ephemeralsBetween(message, items[from + i + 1]))}
        </div>
      {/each}
    </div>
    {#if items.length === 0}
      {#if timeline.problem}
        <Empty title={t.notLoaded}>
          <p>{timeline.problem}</p>
          <Button onclick={() => toastOnError(timeline.reload())}>{t.tryAgain}</Button>
        </Empty>
      {:else if timeline.loading}
        <div class="loading"><Progress label={t.loading} /></div>
      {/if}
    {/if}
    <div class="end"></div>
  </section>
  {#if topTime && items.length > 0}
    <!-- Screen readers have the headings, and the date in each message's label. -->
    <div class="date" aria-hidden="true" data-date={dayName(topTime)}></div>
  {/if}
  {#if unreadAbove && items.length > 0}
    <div class="jump above">
      <Button icon={ArrowUp} onclick={() => toastOnError(toUnread())}>{t.toFirstUnread}</Button>
    </div>
  {/if}
  {#if scrolledUp && items.length > 0}
    <div class="jump">
      <Button icon={ArrowDown} onclick={() => toastOnError(toEnd())}>
        {unread > 0 ? t.newBelow(unread) : t.toNewest}
      </Button>
    </div>
  {/if}
  <p class="unseen" aria-live="polite">{announcement}</p>
</div>

<style>
  .frame {
    position: relative;
    display: flex;
    flex: 1;
    flex-direction: column;
    min-height: 0;
  }

  .box {
    display: flex;
    flex: 1;
    flex-direction: column;
    min-height: 0;
    overflow: hidden auto;
    overflow-anchor: none;
    overscroll-behavior: contain;
  }

  /* Align a short list to the bottom, next to the composer. */
  .top {
    margin-top: auto;
  }

  /* Align a thread to the top, starting with its root message. */
  .top.inThread {
    margin-top: 0;
  }

  .end {
    flex: none;
    height: var(--s3);
  }

  .missing {
    padding: var(--s4);
    color: var(--quiet);
    font-size: var(--small);
    text-align: center;
  }

  .loading {
    padding: var(--s4);
  }

  .day {
    display: flex;
    align-items: center;
    gap: var(--s3);
    padding: var(--s3) var(--s4) var(--s1);
    color: var(--quiet);
    font-size: var(--small);
  }

  .day::before,
  .day::after {
    flex: 1;
    height: 1px;
    background: var(--line);
    content: '';
  }

  .date {
    position: absolute;
    inset: var(--s1) auto auto 50%;
    padding: 2px var(--s3);
    border: 1px solid var(--line);
    border-radius: 1em;
    background: var(--raised);
    font-size: var(--small);
    font-weight: var(--strong);
    white-space: nowrap;
    translate: -50%;
    pointer-events: none;
  }

  /* Generated content, so that the browser's search does not find each date twice. */
  .date::before {
    content: attr(data-date);
  }

  .new {
    display: flex;
    align-items: center;
    gap: var(--s2);
    padding: 0 var(--s4);
    color: var(--accent);
    font-size: var(--tiny);
    font-weight: var(--strong);
  }

  .new::before {
    flex: 1;
    height: 1px;
    background: var(--accent);
    content: '';
  }

  .jump {
    position: absolute;
    inset: auto 0 var(--s3);
    display: grid;
    justify-content: center;
    pointer-events: none;
  }

  .above {
    inset: var(--s8) 0 auto;
  }

  .jump > :global(button) {
    border-radius: 2em;
    box-shadow: var(--shadow);
    pointer-events: auto;
  }
</style>
