<script lang="ts">
  import { Upload } from 'lucide'
  import Icon from '../../ui/Icon.svelte'
  import { t } from '../t'

  /** Accepts files that are dropped anywhere on the surrounding channel or pane. */
  let { ondrop }: { ondrop: (files: File[]) => void } = $props()

  let element = $state<HTMLElement>()
  let over = $state(false)

  function isInside({ target, dataTransfer }: DragEvent) {
    return !!dataTransfer?.types.includes('Files') && !!element?.closest('main, aside')?.contains(target as Node)
  }

  function ondragover(event: DragEvent) {
    over = isInside(event)
    if (over && event.dataTransfer) event.dataTransfer.dropEffect = 'copy'
  }

  function drop(event: DragEvent) {
    over = false
    if (isInside(event)) ondrop([...(event.dataTransfer?.files ?? [])])
  }
</script>

<svelte:window {ondragover} ondragleave={(event) => (over &&= !!event.relatedTarget)} ondrop={drop} />

<div bind:this={element} class={{ over }}>
  {#if over}<Icon icon={Upload} size={32} />{t.dropFiles}{/if}
</div>

<style>
  .over {
    position: absolute;
    z-index: 4;
    inset: var(--s2);
    display: grid;
    place-content: center;
    justify-items: center;
    gap: var(--s2);
    border: 2px dashed var(--accent);
    border-radius: var(--round-large);
    background: color-mix(in srgb, var(--page) 94%, transparent);
    color: var(--accent);
    font-size: var(--large);
    font-weight: var(--strong);
    pointer-events: none;
  }
</style>
