<script lang="ts">
  import { CircleAlert, Copy, Link, MessageSquareText, RotateCcw, Trash2 } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import Icon from '../../ui/Icon.svelte'
  import { toastOnError, toast } from '../../ui/toasts.svelte'
  import Avatar from '../Avatar.svelte'
  import { getNavigation } from '../navigation.svelte'
  import type { Message } from '../model/types'
  import { t } from '../t'
  import { formatShort, clock, formatFull } from '../time'
  import Body from './Body.svelte'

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
  }

  let { message, follows = false, inThread = false, pointed = false, reachable = false }: Props = $props()
  const nav = getNavigation()

  /** True on hover or focus. The toolbar is rendered only then. */
  let showToolbar = $state(false)

  const sent = $derived(message.state === 'sent')

  function openThread() {
    if (!inThread && sent) nav.openThread(message.channelId, message.threadRoot || message.id)
  }

  function copy(text: string, confirmation: string) {
    toastOnError(navigator.clipboard.writeText(text).then(() => toast(confirmation)))
  }

  function onKeydown(event: KeyboardEvent) {
    if (event.target !== event.currentTarget || event.ctrlKey || event.metaKey || event.altKey) return
    if (event.key === 'Enter' || event.key === 't') openThread()
    else if (event.key === 'l' && sent) copy(nav.linkTo(message), t.linkCopied)
    else if (event.key === 'c') copy(message.text, t.textCopied)
    else return
    event.preventDefault()
  }
</script>

<!-- Handles the message list's keyboard shortcuts. See docs/users/web.md. -->
<!-- svelte-ignore a11y_no_noninteractive_tabindex, a11y_no_noninteractive_element_interactions -->
<article
  class={{ follows, pointed, mentioned: message.mentionsMe, waits: !sent }}
  tabindex={reachable ? 0 : -1}
  aria-label={t.messageBy(message.author.label, formatFull(message.time))}
  onkeydown={onKeydown}
  onpointerenter={() => (showToolbar = true)}
  onpointerleave={(event) => (showToolbar = event.currentTarget.contains(document.activeElement))}
  onfocusin={() => (showToolbar = true)}
  onfocusout={(event) => (showToolbar = event.currentTarget.matches(':hover'))}
>
  {#if follows}
    <time class="beside" datetime={new Date(message.time).toISOString()} title={formatFull(message.time)}>
      {clock(message.time)}
    </time>
  {:else}
    <div class="face"><Avatar user={message.author} /></div>
  {/if}
  <div class="content">
    {#if !follows}
      <header>
        <bdi class="name cut" title="@{message.author.name}">{message.author.label}</bdi>
        <time datetime={new Date(message.time).toISOString()} title={formatFull(message.time)}>
          {clock(message.time)}
        </time>
      </header>
    {/if}
    <Body body={message.body} />
    {#if message.state === 'sending'}
      <p class="state">{t.sending}</p>
    {:else if message.state === 'failed'}
      <p class="state bad">
        <Icon icon={CircleAlert} size={15} />
        <span>{t.notSent}{message.problem ? `: ${message.problem}` : ''}</span>
        <Button small icon={RotateCcw} onclick={() => message.retry()}>{t.tryAgain}</Button>
        <Button small kind="plain" icon={Trash2} onclick={() => message.discard()}>{t.discard}</Button>
      </p>
    {/if}
    {#if message.replyCount > 0 && !inThread}
      <button class="replies" onclick={openThread}>
        <Icon icon={MessageSquareText} size={15} />
        {t.replies(message.replyCount)}
        {#if message.newReplies > 0}<b>{t.newReplies(message.newReplies)}</b>{/if}
        {#if message.lastReply}<span>{formatShort(message.lastReply)}</span>{/if}
      </button>
    {/if}
  </div>
  {#if sent && showToolbar}
    <div class="tools">
      {#if !inThread}<Button
          kind="plain"
          small
          icon={MessageSquareText}
          label={t.replyInThread}
          tabindex={-1}
          onclick={openThread}
        />{/if}
      <Button
        kind="plain"
        small
        icon={Link}
        label={t.copyLink}
        tabindex={-1}
        onclick={() => copy(nav.linkTo(message), t.linkCopied)}
      />
      <Button
        kind="plain"
        small
        icon={Copy}
        label={t.copyText}
        tabindex={-1}
        onclick={() => copy(message.text, t.textCopied)}
      />
    </div>
  {/if}
</article>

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
    padding-top: 3px;
  }

  header {
    display: flex;
    align-items: baseline;
    gap: var(--s2);
  }

  .name {
    font-weight: var(--strong);
  }

  time {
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

  article:hover .beside,
  article:focus-within .beside {
    opacity: 1;
  }

  .waits :global(p[dir]) {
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

  .replies {
    display: inline-flex;
    align-items: center;
    gap: var(--s2);
    min-height: 1.75rem;
    margin: 2px 0 2px calc(-1 * var(--s2));
    padding: 0 var(--s2);
    border: 0;
    border-radius: var(--round);
    background: none;
    color: var(--accent);
    font-size: var(--small);
    font-weight: 550;
    cursor: pointer;
  }

  .replies:hover {
    background: var(--accent-soft);
  }

  .replies b {
    padding: 0 var(--s2);
    border-radius: 1em;
    background: var(--accent);
    color: var(--on-accent);
    font-size: var(--tiny);
  }

  .replies span {
    color: var(--quiet);
    font-weight: 400;
  }

  .tools {
    position: absolute;
    inset-block-start: -0.9rem;
    inset-inline-end: var(--s4);
    display: flex;
    padding: 1px;
    border-radius: var(--round);
    background: var(--raised);
    box-shadow: 0 0 0 1px var(--line);
  }

  @media (max-width: 47.99rem) {
    article {
      padding-inline: var(--s2) var(--s3);
      gap: 0 var(--s2);
    }
  }
</style>
