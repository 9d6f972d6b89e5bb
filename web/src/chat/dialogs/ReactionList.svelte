<script lang="ts">
  import Dialog from '../../ui/Dialog.svelte'
  import Emoji from '../emoji/Emoji.svelte'
  import { reactorNames } from '../messages/actions'
  import type { Message, Workspace } from '../model/types'
  import { t } from '../t'

  /** Lists who reacted, for users who cannot hover over a reaction. */
  let { workspace, message, onclose }: { workspace: Workspace; message: Message; onclose: () => void } = $props()
</script>

<Dialog title={t.reactions} {onclose}>
  <dl>
    {#each message.reactions as reaction (reaction.name)}
      <dt><span aria-hidden="true"><Emoji name={reaction.name} fallback="" /></span> :{reaction.name}:</dt>
      <dd>{reactorNames(reaction, workspace, Infinity)}</dd>
    {/each}
  </dl>
</Dialog>

<style>
  dl,
  dd {
    margin: 0;
    overflow-wrap: anywhere;
  }

  dt {
    color: var(--quiet);
    font-size: var(--small);
  }

  dd + dt {
    margin-top: var(--s3);
  }

  span {
    font-size: var(--title);
    vertical-align: middle;
  }
</style>
