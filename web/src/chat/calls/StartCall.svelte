<script lang="ts">
  import FormDialog from '../../ui/FormDialog.svelte'
  import { channelLabel } from '../channels'
  import { commandText } from '../messages/command-strings'
  import { idempotencyKey } from '../model/api'
  import type { Channel, Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { startCall } from './start'
  import { callText } from './strings'

  /** Confirms a call before its link is posted. While calls are off, it leads an admin to the settings. */
  let { workspace, channel, onclose }: { workspace: Workspace; channel: Channel; onclose: () => void } = $props()
  const nav = getNavigation()

  // A retry after a timeout must not post a second call.
  const key = idempotencyKey()
  const setUp = $derived(workspace.callsOff && workspace.me.admin)
</script>

<FormDialog
  title={commandText.startCall}
  action={setUp ? callText.openSettings : callText.start}
  onsubmit={async () => (setUp ? nav.openAdmin('settings') : startCall(nav, workspace, channel.id, key))}
  {onclose}
>
  <p>
    {#if setUp}{callText.notSetUp}
    {:else if channel.direct}{callText.confirmDirect(channel.name)}
    {:else}{callText.confirm(channelLabel(channel))}{/if}
  </p>
</FormDialog>
