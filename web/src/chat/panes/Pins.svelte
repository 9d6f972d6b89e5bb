<script lang="ts">
  import { Pin, PinOff } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import { toastOnError } from '../../ui/toasts.svelte'
  import { channelLabel } from '../channels'
  import FeedList from '../feeds/FeedList.svelte'
  import Result from '../feeds/Result.svelte'
  import type { Channel, Workspace } from '../model/types'
  import { t } from '../t'
  import Pane from './Pane.svelte'

  let { workspace, channel }: { workspace: Workspace; channel: Channel } = $props()

  // The parent recreates this component when the channel changes.
  // svelte-ignore state_referenced_locally
  const feed = workspace.pins(channel.id)
</script>

<Pane title={t.pinnedMessages} about={channelLabel(channel)}>
  <FeedList {feed} key={(entry) => entry.message.id} icon={Pin} empty={t.noPins} hint={t.noPinsHint}>
    {#snippet row(entry)}
      <Result {entry}>
        {#if channel.canReply}
          <Button
            kind="plain"
            small
            icon={PinOff}
            label={t.unpin}
            onclick={() => toastOnError(entry.message.pin(false))}
          />
        {/if}
      </Result>
    {/snippet}
  </FeedList>
</Pane>
