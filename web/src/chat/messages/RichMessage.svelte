<script lang="ts">
  import CallCard from '../calls/CallCard.svelte'
  import { callLink } from '../calls/link'
  import { parseRich } from '../model/rich'
  import type { Rich } from '../model/types'
  import RichNodes from './RichNodes.svelte'

  /** Renders a bot's blocks and attachments. Load it with `import()`, as `Content` does. */
  let { rich }: { rich: Rich } = $props()
  const nodes = $derived(parseRich(rich))
  const call = $derived(callLink(rich))
</script>

<div class="rich">
  {#if call}<CallCard link={call} />{:else}<RichNodes {nodes} />{/if}
</div>

<style>
  .rich {
    max-width: 44rem;
    padding-bottom: var(--s1);
  }
</style>
