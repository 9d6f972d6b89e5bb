<script lang="ts">
  import { Files, MessageSquareText } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import { channelLabel } from '../channels'
  import FeedList from '../feeds/FeedList.svelte'
  import FileCard from '../files/FileCard.svelte'
  import { formatSize } from '../files/format'
  import type { Channel, Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { t } from '../t'
  import { formatShort } from '../time'
  import Pane from './Pane.svelte'

  let { workspace, channel }: { workspace: Workspace; channel: Channel } = $props()
  const nav = getNavigation()

  // The parent recreates this component when the channel changes.
  // svelte-ignore state_referenced_locally
  const feed = workspace.files.list(channel.id)

  function view(fileId: string) {
    nav.overlay = { kind: 'viewer', fileId, files: () => feed.items.map((entry) => entry.file) }
  }
</script>

<Pane title={t.files} about={channelLabel(channel)}>
  <FeedList {feed} key={(entry) => entry.file.id} rowRem={4} icon={Files} empty={t.noFiles} hint={t.noFilesHint}>
    {#snippet row({ file, author, time, message })}
      <div>
        <FileCard {file} onview={() => view(file.id)}>
          {#snippet details()}<bdi>{author.label}</bdi> · {formatShort(time)} · {formatSize(file.size)}{/snippet}
          <Button
            kind="plain"
            small
            icon={MessageSquareText}
            label={t.showInConversation}
            onclick={() => nav.openMessage(message)}
          />
        </FileCard>
      </div>
    {/snippet}
  </FeedList>
</Pane>

<style>
  div {
    margin-bottom: var(--s2);
  }
</style>
