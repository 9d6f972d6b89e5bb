<script lang="ts">
  import { channelPath } from '../model/paths'
  import type { Workspace } from '../model/types'
  import { permissionText } from '../permission-strings'
  import { formatDated } from '../time'

  /** Names the user who last changed a channel's topic. */
  let { workspace, channelId }: { workspace: Workspace; channelId: string } = $props()

  const change = $derived(workspace.api.get<{ by?: string; ts?: string }>(`${channelPath(channelId)}/topic_change`))
</script>

{#await change then { by, ts }}
  {#if by && ts}<p>
      <bdi>{permissionText.topicBy(workspace.user(by).label)}</bdi> · {formatDated(Date.parse(ts))}
    </p>{/if}
{:catch}<!-- The topic is shown without its author. -->{/await}

<style>
  p {
    color: var(--quiet);
    font-size: var(--small);
  }
</style>
