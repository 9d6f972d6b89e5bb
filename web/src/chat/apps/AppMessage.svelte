<script lang="ts">
  import type { RichNode } from '../model/rich-types'
  import type { Ephemeral, Message, Workspace } from '../model/types'
  import Blocks from './Blocks.svelte'
  import { interactionsOf } from './interactions.svelte'
  import { messageContainer } from './wire'

  interface Props {
    workspace: Workspace
    appId: string
    message: Message | Ephemeral
    nodes: readonly RichNode[]
  }

  /** The content of an interactive app's message. */
  let { workspace, appId, message, nodes }: Props = $props()

  const container = $derived(
    'state' in message ? messageContainer(message) : { channel_id: message.channelId, ephemeral_id: message.id },
  )
  const form = $derived(interactionsOf(workspace).form(appId, container))
</script>

<Blocks {workspace} {form} blocks={[{ id: '', nodes }]} />
