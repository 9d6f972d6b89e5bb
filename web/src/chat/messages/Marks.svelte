<script lang="ts">
  import { Bookmark, CornerDownRight, Pin } from 'lucide'
  import Icon from '../../ui/Icon.svelte'
  import type { Message } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { plain } from '../plain'
  import { t } from '../t'
  import { openThread } from './actions'

  /** The labels above a message that is pinned, saved or shared between a thread and its channel. */
  let { message }: { message: Message } = $props()
  const nav = getNavigation()

  const excerptMax = 200
  const root = $derived(message.broadcastRoot)
  const excerpt = $derived(root?.deleted ? t.deletedMessage : root && plain(root, nav.workspace).slice(0, excerptMax))
</script>

<div>
  {#if message.pinnedBy}<span><Icon icon={Pin} size={12} />{t.pinnedBy(message.pinnedBy.label)}</span>{/if}
  {#if message.saved}<span><Icon icon={Bookmark} size={12} />{t.savedMark}</span>{/if}
  {#if message.broadcastOf}
    <button class="bare" onclick={() => openThread(nav, message)}>
      <Icon icon={CornerDownRight} size={12} />{t.repliedToThread}{#if excerpt}:
        <bdi class="cut">{excerpt}</bdi>{/if}
    </button>
  {:else if message.broadcast}
    <span>
      <Icon icon={CornerDownRight} size={12} />{nav.workspace?.channel(message.channelId)?.direct
        ? t.alsoSentDirect
        : t.alsoSent}
    </span>
  {/if}
</div>

<style>
  div {
    display: flex;
    grid-column: 2;
    flex-wrap: wrap;
    gap: 0 var(--s3);
    padding-top: var(--s2);
    color: var(--quiet);
    font-size: var(--tiny);
  }

  span,
  button {
    display: flex;
    align-items: center;
    gap: var(--s1);
  }

  button {
    min-width: 0;
    min-height: var(--touch-target);
    color: var(--accent);
    white-space: nowrap;
  }

  bdi {
    color: var(--quiet);
  }

  button:hover {
    text-decoration: underline;
  }
</style>
