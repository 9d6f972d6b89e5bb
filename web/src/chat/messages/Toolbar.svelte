<script lang="ts">
  import { Bookmark, EllipsisVertical, MessageSquareText, SmilePlus } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import Menu from '../../ui/Menu.svelte'
  import { toastOnError } from '../../ui/toasts.svelte'
  import Emoji from '../emoji/Emoji.svelte'
  import { defaultEmoji, frequentEmoji } from '../emoji/frequent.svelte'
  import type { Message } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { t } from '../t'
  import { canReact, messageActions, openThread, toggleReaction } from './actions'

  interface Props {
    message: Message
    inThread: boolean
    /** Opens the emoji picker next to an element. */
    onreact: (anchor: Element) => void
  }

  let { message, inThread, onreact }: Props = $props()
  const nav = getNavigation()

  // The buttons must not change places under the pointer.
  const quickReactions = frequentEmoji(nav.app, nav.workspace, 3)
  const items = $derived(
    messageActions(nav, message, inThread)
      .flatMap((group) => ['line' as const, ...group])
      .slice(1),
  )
</script>

<div class="track">
  <div class="tools" role="group" aria-label={t.messageActions}>
    {#if canReact(nav, message)}
      {#each quickReactions as name (name)}
        <Button kind="plain" small label={t.reactWith(name)} onclick={() => toggleReaction(message, name)}>
          {#if defaultEmoji[name]}{defaultEmoji[name]}{:else}<Emoji {name} />{/if}
        </Button>
      {/each}
      <Button
        kind="plain"
        small
        icon={SmilePlus}
        label={t.addReaction}
        aria-haspopup="dialog"
        onclick={(event) => onreact(event.currentTarget)}
      />
    {/if}
    {#if !inThread}
      <Button
        kind="plain"
        small
        icon={MessageSquareText}
        label={t.replyInThread}
        onclick={() => openThread(nav, message)}
      />
    {/if}
    {#if !message.deleted && !nav.phone}
      <Button
        kind="plain"
        small
        icon={Bookmark}
        label={t.saveForLater}
        aria-pressed={message.saved}
        onclick={() => toastOnError(message.save(!message.saved))}
      />
    {/if}
    <Menu small icon={EllipsisVertical} label={t.moreActions} align="end" {items} />
  </div>
</div>

<style>
  .track {
    position: absolute;
    inset-block: calc(1.25rem - var(--control)) 0;
    inset-inline-end: var(--s4);
    pointer-events: none;
  }

  /* The toolbar stays in view while any part of its message is. The margin lets it extend below the message. */
  .tools {
    position: sticky;
    inset-block-start: 2px;
    z-index: 2;
    display: flex;
    margin-block-end: calc(-1 * var(--control));
    pointer-events: auto;
    padding: 1px;
    border-radius: var(--round);
    background: var(--raised);
    box-shadow: 0 0 0 1px var(--line);
  }

  @media (pointer: coarse) {
    .tools > :global(button.small) {
      min-width: var(--control);
    }
  }
</style>
