<script lang="ts">
  import { Bookmark, BookmarkX } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import { toastOnError } from '../../ui/toasts.svelte'
  import type { Workspace } from '../model/types'
  import { t } from '../t'
  import FeedList from './FeedList.svelte'
  import Result from './Result.svelte'

  let { workspace }: { workspace: Workspace } = $props()
</script>

<FeedList
  key={(entry) => entry.message.id}
  feed={workspace.savedList}
  icon={Bookmark}
  empty={t.noSaved}
  hint={t.noSavedHint}
>
  {#snippet row(entry)}
    <Result {entry}>
      <Button
        kind="plain"
        small
        icon={BookmarkX}
        label={t.unsave}
        onclick={() => toastOnError(entry.message.save(false))}
      />
    </Result>
  {/snippet}
</FeedList>
