<script lang="ts">
  import Button from '../../ui/Button.svelte'
  import type { RichControl } from '../model/rich-types'
  import Line from './Line.svelte'
  import { s } from './rich-strings'
  import RichLinkButton from './RichLinkButton.svelte'

  let { controls }: { controls: readonly RichControl[] } = $props()
</script>

<div class="controls">
  {#each controls as { label, href, style }, i (i)}
    {#if href}
      <RichLinkButton {label} {href} {style} />
    {:else}
      <Button small disabled title={s.interactive}><bdi><Line content={label} /></bdi></Button>
    {/if}
  {/each}
  {#if controls.some((control) => !control.href)}<small>{s.interactive}</small>{/if}
</div>

<style>
  .controls {
    display: flex;
    flex-wrap: wrap;
    gap: var(--s1) var(--s2);
  }

  .controls > :global(*) {
    max-width: 100%;
    overflow-wrap: anywhere;
  }

  small {
    flex-basis: 100%;
    color: var(--quiet);
    font-size: var(--tiny);
  }
</style>
