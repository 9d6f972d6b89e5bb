<script lang="ts">
  import { AtSign } from 'lucide'
  import type { Workspace } from '../model/types'
  import { t } from '../t'
  import ActivityTabs from './ActivityTabs.svelte'
  import FeedList from './FeedList.svelte'
  import ThreadCard from './ThreadCard.svelte'

  let { workspace }: { workspace: Workspace } = $props()
</script>

<ActivityTabs />
<FeedList
  key={(entry) => entry.message.id}
  feed={workspace.mentionList}
  rowRem={11}
  icon={AtSign}
  empty={t.noMentions}
  hint={t.noMentionsHint}
>
  {#snippet row(entry)}<ThreadCard {workspace} {entry} unread={entry.unread} />{/snippet}
</FeedList>
