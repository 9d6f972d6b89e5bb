<script lang="ts">
  import { MessageSquareText } from 'lucide'
  import Icon from '../../ui/Icon.svelte'
  import Avatar from '../Avatar.svelte'
  import type { Message } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { t } from '../t'
  import { formatShort } from '../time'

  /** The summary of a message's thread, which opens it. */
  let { message }: { message: Message } = $props()
  const nav = getNavigation()
  const participants = $derived(message.participants)
</script>

<button class="replies" onclick={() => nav.openThread(message.channelId, message.id)}>
  <span class="participants" title={participants.map((user) => user.label).join(', ')} aria-hidden="true">
    {#each participants as user (user.id)}
      <Avatar {user} size={20} />
    {:else}
      <Icon icon={MessageSquareText} size={15} />
    {/each}
  </span>
  {t.replies(message.replyCount)}
  {#if message.newReplies > 0}<b>{t.newReplies(message.newReplies)}</b>{/if}
  {#if message.lastReply}<span class="last">{formatShort(message.lastReply)}</span>{/if}
</button>

<style>
  .replies {
    display: inline-flex;
    align-items: center;
    flex-wrap: wrap;
    gap: 0 var(--s2);
    min-height: var(--control-small);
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

  .participants {
    display: flex;
    gap: 2px;
    min-width: 20px;
  }

  .last {
    color: var(--quiet);
    font-weight: 400;
  }
</style>
