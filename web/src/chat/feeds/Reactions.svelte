<script lang="ts">
  import { SmilePlus } from 'lucide'
  import { language } from '../../ui/language.svelte'
  import Emoji from '../emoji/Emoji.svelte'
  import type { Reaction, Workspace } from '../model/types'
  import { s } from '../sidebar/strings'
  import ActivityTabs from './ActivityTabs.svelte'
  import FeedList from './FeedList.svelte'
  import Result from './Result.svelte'

  let { workspace }: { workspace: Workspace } = $props()

  const namesMax = 5

  /** Names the other users who have added a reaction. It returns '' if there are none. */
  function who({ userIds, count, mine }: Reaction): string {
    const others = userIds.filter((id) => id !== workspace.me.id)
    const names = others.slice(0, namesMax).map((id) => workspace.user(id).label)
    const rest = count - Number(mine) - names.length
    return new Intl.ListFormat(language.current).format(rest > 0 ? [...names, s.andOthers(rest)] : names)
  }
</script>

<ActivityTabs />
<FeedList
  key={(entry) => entry.message.id}
  feed={workspace.reactionList}
  icon={SmilePlus}
  empty={s.noReactions}
  hint={s.noReactionsHint}
>
  {#snippet row(entry)}
    <Result {entry}>
      {#snippet footer()}
        {#each entry.message.reactions.filter(who) as reaction (reaction.name)}
          <p>
            <Emoji name={reaction.name} labeled />
            <bdi>{who(reaction)}</bdi>
          </p>
        {/each}
      {/snippet}
    </Result>
  {/snippet}
</FeedList>

<style>
  p {
    padding-top: var(--s1);
    overflow-wrap: anywhere;
  }

  bdi {
    color: var(--quiet);
    font-size: var(--small);
  }
</style>
