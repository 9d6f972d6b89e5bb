<script lang="ts">
  import { parseRich } from '../model/rich'
  import type { Rich } from '../model/types'
  import RichNodes from './RichNodes.svelte'

  /** Renders a bot's blocks and attachments. Load it with `import()`, as `Content` does. */
  let { rich }: { rich: Rich } = $props()
  const nodes = $derived(parseRich(rich))
</script>

<div class="rich"><RichNodes {nodes} /></div>

<style>
  .rich {
    max-width: 44rem;
    padding-bottom: var(--s1);
  }
</style>
