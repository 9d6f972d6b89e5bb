<script lang="ts">
  import { BellOff, MessagesSquare } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import { toastOnError } from '../../ui/toasts.svelte'
  import type { Workspace } from '../model/types'
  import { t } from '../t'
  import FeedList from './FeedList.svelte'
  import ThreadCard from './ThreadCard.svelte'

  let { workspace }: { workspace: Workspace } = $props()
</script>

<FeedList
  key={(entry) => entry.message.id}
  feed={workspace.threadList}
  rowRem={18}
  icon={MessagesSquare}
  empty={t.noThreads}
  hint={t.noThreadsHint}
>
  {#snippet row(entry)}
    <ThreadCard {workspace} {entry} replies={entry.latest} unread={entry.message.newReplies > 0}>
      {#if entry.message.following}
        <Button
          kind="plain"
          small
          icon={BellOff}
          label={t.unfollow}
          onclick={() => toastOnError(entry.message.follow(false))}
        />
      {/if}
    </ThreadCard>
  {/snippet}
</FeedList>
