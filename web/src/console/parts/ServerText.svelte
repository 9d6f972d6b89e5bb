<script lang="ts">
  import { markCommand, translateParts } from '../model/server-text'
  import { i18n } from '../strings/i18n.svelte'
  import InlineCode from './InlineCode.svelte'

  /** Shows a text from the control plane in the operator's language, and marks what stays English. */
  let { text = '' }: { text?: string } = $props()
</script>

{#each translateParts(text, i18n.t) as part, i (i)}
  <span lang={part.lang}><InlineCode text={markCommand(part.text)} /></span>
{/each}
