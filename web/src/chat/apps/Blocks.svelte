<script lang="ts">
  import { setControlsRenderer } from '../messages/rich-context'
  import RichNodes from '../messages/RichNodes.svelte'
  import type { RichControl, RichNode } from '../model/rich-types'
  import type { Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import Control from './Control.svelte'
  import { findControls } from './controls'
  import type { Form } from './form.svelte'

  interface Props {
    workspace: Workspace
    form: Form
    /** A block keeps its elements, and so the focus, for as long as its ID stays. */
    blocks: readonly { readonly id: string; readonly nodes: readonly RichNode[] }[]
  }

  /** Renders the blocks of a message or view with working controls. */
  let { workspace, form, blocks }: Props = $props()
  // The default conversation of a menu must not follow later navigation.
  const { channelId } = getNavigation()

  const parsed = $derived(
    findControls(
      blocks.flatMap(({ nodes }) => nodes),
      channelId,
    ),
  )
  $effect.pre(() => form.setControls([...parsed.values()]))
  setControlsRenderer(row)
</script>

{#snippet row(controls: readonly RichControl[])}
  <div class="row">
    {#each controls.flatMap((control) => parsed.get(control) ?? []) as control, i (i)}
      <Control {workspace} {form} {control} />
    {/each}
  </div>
{/snippet}

<div class="blocks">
  {#each blocks as { id, nodes } (id)}<RichNodes {nodes} />{/each}
</div>

<style>
  .blocks {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: var(--s3);
  }

  .row {
    display: flex;
    flex-wrap: wrap;
    align-items: start;
    gap: var(--s2);
    padding-block: 2px;
  }
</style>
