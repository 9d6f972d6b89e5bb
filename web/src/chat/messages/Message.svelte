<script lang="ts" module>
  import { MediaQuery } from 'svelte/reactivity'

  const touch = new MediaQuery('pointer: coarse')
</script>

<script lang="ts">
  import { CircleAlert, RotateCcw, Trash2 } from 'lucide'
  import { untrack } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import Icon from '../../ui/Icon.svelte'
  import { toastOnError } from '../../ui/toasts.svelte'
  import Avatar from '../Avatar.svelte'
  import { callLink } from '../calls/link'
  import { contextMenu } from '../context-menu'
  import Emoji from '../emoji/Emoji.svelte'
  import { isEmoji } from '../emoji/lookup'
  import MessageFiles from '../files/MessageFiles.svelte'
  import { focusComposer } from '../focus'
  import { isTyping, shortcutKey } from '../keyboard'
  import LoadFailed from '../LoadFailed.svelte'
  import { getNavigation, inPage } from '../navigation.svelte'
  import type { Message } from '../model/types'
  import StatusEmoji from '../people/StatusEmoji.svelte'
  import { plain } from '../plain'
  import { isReminder } from '../scheduled/reminder'
  import { t } from '../t'
  import { clock, formatDated, formatFull } from '../time'
  import { canReact, messageActions, openThread, startEdit } from './actions'
  import Collapsible from './Collapsible.svelte'
  import Content from './Content.svelte'
  import { wasEditing } from './edit.svelte'
  import EmojiPopover from './EmojiPopover.svelte'
  import Marks from './Marks.svelte'
  import MessageEditor from './MessageEditor.svelte'
  import Previews, { splitCards } from './Previews.svelte'
  import Reactions from './Reactions.svelte'
  import Replies from './Replies.svelte'
  import Toolbar from './Toolbar.svelte'

  interface Props {
    message: Message
    /** Hides the author's name because the previous message has the same author. */
    follows?: boolean
    /** Whether the message is shown in the thread pane. */
    inThread?: boolean
    /** Highlights the message as the target of a link or search result. */
    pointed?: boolean
    /** Makes this message the list's tab stop. The arrow keys reach the others. */
    reachable?: boolean
    /** Whether the message is in a view without date headings. */
    dated?: boolean
    /** Hides the summary of the thread, because its replies follow. */
    expanded?: boolean
  }

  let {
    message,
    follows = false,
    inThread = false,
    pointed = false,
    reachable = false,
    dated = false,
    expanded = false,
  }: Props = $props()
  const nav = getNavigation()

  let hovered = $state(false)
  let focused = $state(false)
  /** True if a click focused the row. Typing must then not pin or delete the message by accident. */
  let clicked = false
  let showsSheet = $state(false)
  let row = $state<HTMLElement>()
  let pickerAnchor = $state.raw<Element>()
  /** The toolbar is rendered only for an active row. On a touch screen, a tap focuses the row. */
  const active = $derived(hovered || focused || !!pickerAnchor)

  const sent = $derived(message.state === 'sent')
  const marked = $derived(!!(message.pinnedBy || message.saved || message.broadcast || message.broadcastOf))
  const fromApp = $derived(
    message.author.bot || (!!message.rich && (!!message.rich.username || !callLink(message.rich))),
  )
  /** Each message of an app has a header, because each can have another name. */
  const compact = $derived(follows && !marked && !message.deleted && !fromApp)
  const name = $derived(message.rich?.username || message.author.label)
  const iconName = $derived(message.rich?.icon_emoji?.replace(/^:|:$/g, ''))
  const icon = $derived(iconName && isEmoji(nav.app, nav.workspace, iconName) ? iconName : '')
  /** Most messages are too short to need collapsing at any width, and are not measured. */
  // A stream ends within an hour, even if the server could not record that.
  const streaming = $derived(message.rich?.stream === 'open' && Date.now() - message.time < 3_600_000)
  /** A reply that the user watches grow does not collapse, even when it is complete. */
  const watched = untrack(() => streaming)
  const mayOverflow = $derived(
    !watched && (!!message.rich || message.text.length > 400 || message.text.split('\n').length > 8),
  )
  const hasPreviews = $derived(!streaming && message.text.includes('://') && !message.rich?.no_previews)
  const cards = $derived(hasPreviews ? splitCards(message, nav.workspace) : undefined)
  const body = $derived(cards?.body ?? message.body)
  const session = $derived(nav.editing?.isFor(message, inThread) ? nav.editing : undefined)

  $effect(() => {
    if (
      message.mine &&
      !nav.editing &&
      nav.workspace &&
      wasEditing(nav.workspace, message, inThread) &&
      message.canEdit
    )
      untrack(() => startEdit(nav, message, inThread))
  })

  const onreact = (anchor: Element) => (pickerAnchor = anchor)
  const showAuthor = (event: { currentTarget: Element }) => nav.showUser(message.author, event.currentTarget)

  function onKeydown(event: KeyboardEvent & { currentTarget: Element }) {
    if (clicked && event.target === event.currentTarget && isTyping(event)) {
      event.stopPropagation()
      return focusComposer()
    }
    if (clicked || event.target !== event.currentTarget || event.ctrlKey || event.metaKey || event.altKey) return
    const key = shortcutKey(event).replace(/^(delete|backspace)$/, 'del')
    const action = messageActions(nav, message, inThread)
      .flat()
      .find((item) => item.shortcut?.toLowerCase() === key)
    if (action) action.onselect()
    else if ((key === 'enter' || key === 't') && sent && !inThread) openThread(nav, message)
    else if (key === 'r' && canReact(nav, message)) onreact(event.currentTarget)
    else return
    event.preventDefault()
  }

  /** Waits until focus has settled. A closing popover returns it to the toolbar, which must still exist then. */
  function onFocusout({ currentTarget: row }: { currentTarget: Element }) {
    setTimeout(() => {
      focused = row.contains(document.activeElement)
      clicked &&= focused
    })
  }
</script>

{#snippet time(text: string)}
  <a
    class="time"
    href={sent ? nav.linkTo(message) : undefined}
    tabindex={active && sent ? 0 : -1}
    title={formatFull(message.time)}
    onclick={inPage(() => sent && nav.openMessage(message))}
  >
    <time datetime={new Date(message.time).toISOString()}>{text}</time>
  </a>
{/snippet}

<!-- Handles the message list's keyboard shortcuts. See docs/users/web.md. -->
<!-- svelte-ignore a11y_no_noninteractive_tabindex, a11y_no_noninteractive_element_interactions -->
<article
  class={{ follows: compact, pointed, mentioned: message.mentionsMe, waits: !sent }}
  tabindex={reachable ? 0 : -1}
  aria-label={message.deleted
    ? t.deletedMessage
    : t.messageBy(name, plain(message, nav.workspace).slice(0, 300), formatFull(message.time))}
  bind:this={row}
  {@attach touch.current && !session && contextMenu('article', () => (showsSheet = true))}
  onkeydown={onKeydown}
  onpointerenter={(event) => (hovered = event.pointerType !== 'touch')}
  onmousedown={() => (clicked = true)}
  onpointerleave={() => (hovered = false)}
  onfocusin={() => (focused = true)}
  onfocusout={onFocusout}
>
  {#if marked}<Marks {message} />{/if}
  {#if message.deleted}
    <div class="face removed"><Icon icon={Trash2} /></div>
  {:else if compact}
    <span class="beside">{@render time(clock(message.time))}</span>
  {:else}
    <button class="face bare" tabindex="-1" aria-hidden="true" onclick={showAuthor}>
      {#if icon}<span class="app-icon"><Emoji name={icon} /></span>{:else}<Avatar user={message.author} />{/if}
    </button>
  {/if}
  <div class="content">
    {#if !compact && !message.deleted}
      <header>
        <button
          class="name bare cut"
          dir="auto"
          tabindex={active ? 0 : -1}
          title="@{message.author.name}"
          aria-haspopup="dialog"
          onclick={showAuthor}
        >
          {name}
        </button>
        {#if fromApp}<span class="app">{t.appBadge}</span>{/if}
        {#if message.author.status}<StatusEmoji status={message.author.status} />{/if}
        {@render time(dated || (inThread && !message.threadRoot) ? formatDated(message.time) : clock(message.time))}
      </header>
    {/if}
    {#if cards?.quoted}<Previews {message} above />{/if}
    {#if message.deleted}
      <p class="tombstone">{t.deletedMessage}</p>
    {:else if session}
      {#key session}<MessageEditor {message} {session} />{/key}
    {:else if mayOverflow}
      <Collapsible><Content {body} rich={message.rich} edited={message.edited} {message} /></Collapsible>
    {:else}
      <Content {body} rich={message.rich} edited={message.edited} />
    {/if}
    {#if message.files.length > 0 && !session}<MessageFiles {message} />{/if}
    {#if message.attachments}
      {const { attachments } = $derived(message)}
      {#await import('../files/QueuedFiles.svelte') then { default: QueuedFiles }}
        {#if attachments}<QueuedFiles {attachments} />{/if}
      {:catch}<LoadFailed />{/await}
    {/if}
    {#if hasPreviews}<Previews {message} />{/if}
    {#if streaming}
      <p class="state">{t.writing}</p>
    {:else if message.state === 'sending'}
      <p class="state">{t.sending}</p>
    {:else if message.state === 'failed'}
      <p class="state bad">
        <Icon icon={CircleAlert} size={15} />
        <span>{t.notSent}{message.problem ? `: ${message.problem}` : ''}</span>
        <Button small icon={RotateCcw} onclick={() => message.retry()}>{t.tryAgain}</Button>
        <Button small kind="plain" icon={Trash2} onclick={() => message.discard()}>{t.discard}</Button>
      </p>
    {/if}
    {#if isReminder(message)}
      {#await import('../scheduled/ReminderActions.svelte').catch(() => undefined) then actions}
        {#if actions}<actions.default {message} />{/if}
      {/await}
    {/if}
    {#if message.reactions.length > 0}<Reactions {message} {active} {onreact} />{/if}
    {#if message.replyCount > 0 && !inThread && !expanded}<Replies {message} />{/if}
  </div>
  {#if sent && active && !session}<Toolbar {message} {inThread} {onreact} />{/if}
  {#if pickerAnchor}
    <EmojiPopover
      anchor={pickerAnchor}
      align="end"
      onpick={({ name }) => toastOnError(message.react(name, true))}
      onclose={() => (pickerAnchor = undefined)}
    />
  {/if}
</article>
{#if showsSheet}
  {#await import('./ActionSheet.svelte') then { default: ActionSheet }}
    <ActionSheet {message} {inThread} onreact={() => (pickerAnchor = row)} onclose={() => (showsSheet = false)} />
  {:catch}<LoadFailed onclose={() => (showsSheet = false)} />{/await}
{/if}

<style>
  article {
    position: relative;
    display: grid;
    grid-template-columns: 36px minmax(0, 1fr);
    gap: 0 var(--s3);
    padding: var(--s2) var(--s4) 2px;
    border-inline-start: 3px solid transparent;
  }

  article.follows {
    padding-top: 2px;
  }

  article:focus-visible {
    outline-offset: -2px;
  }

  article:hover,
  article:focus-within {
    background: var(--hover);
  }

  .mentioned {
    border-inline-start-color: var(--warn);
  }

  .pointed {
    animation: point 2.5s ease-out;
    border-inline-start-color: var(--accent);
  }

  @keyframes point {
    0%,
    40% {
      background: var(--accent-soft);
    }
  }

  .face {
    display: grid;
    align-self: start;
    margin-top: 3px;
  }

  .app-icon {
    font-size: 1.75rem;
    line-height: 36px;
    text-align: center;
  }

  .app {
    flex: none;
    padding: 0 var(--s1);
    border: 1px solid var(--line);
    border-radius: 4px;
    color: var(--quiet);
    font-size: var(--tiny);
    line-height: 1.3;
  }

  .removed {
    place-items: center;
    height: 36px;
    border-radius: var(--round);
    background: var(--hover);
    color: var(--quiet);
  }

  .tombstone {
    color: var(--quiet);
    font-style: italic;
  }

  .name:hover {
    text-decoration: underline;
  }

  header {
    display: flex;
    align-items: baseline;
    gap: var(--s2);
  }

  .name {
    font-weight: var(--strong);
  }

  .time:not(:hover) {
    text-decoration: none;
  }

  .time {
    flex: none;
    color: var(--quiet);
    font-size: var(--tiny);
    font-variant-numeric: tabular-nums;
  }

  .beside {
    padding-top: 0.25em;
    opacity: 0;
    font-size: 0.6875rem;
    text-align: end;
    white-space: nowrap;
  }

  .beside > .time {
    font-size: inherit;
  }

  article:hover .beside,
  article:focus-within .beside {
    opacity: 1;
  }

  .waits :global(:is(p, ul, ol)[dir]) {
    color: var(--quiet);
  }

  .state {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: var(--s1) var(--s2);
    color: var(--quiet);
    font-size: var(--tiny);
  }

  .bad {
    padding: var(--s1) 0;
    color: var(--bad);
    font-size: var(--small);
  }

  /* A long press opens the action sheet, which can copy the text. */
  @media (pointer: coarse) {
    article:not(:has(:global(.editor))) {
      -webkit-user-select: none;
      user-select: none;
      -webkit-touch-callout: none;
    }
  }

  @media (max-width: 47.99rem) {
    article {
      padding-inline: var(--s2) var(--s3);
      gap: 0 var(--s2);
    }
  }
</style>
