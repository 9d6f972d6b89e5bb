<script lang="ts">
  import { linkedMessage } from '../model/message-links'
  import type { Workspace } from '../model/types'
  import LinkedMessage from './LinkedMessage.svelte'

  /** Shows the message that a draft quotes. */
  let { workspace, href, onremove }: { workspace: Workspace; href: string; onremove: () => void } = $props()

  const link = $derived(linkedMessage(href, workspace))
</script>

{#key link}
  {#if link}<LinkedMessage {workspace} {link} visible brief {onremove} />{/if}
{/key}
