<script lang="ts">
  import Icon from '../../ui/Icon.svelte'
  import type { StoredFile } from '../model/file-types'
  import { iconOf, showsInline } from './format'
  import Picture from './Picture.svelte'

  /** A small square with a file's thumbnail, or with an icon for its type. */
  let { file }: { file: StoredFile | undefined } = $props()
</script>

{#snippet icon()}<Icon icon={iconOf(file?.type)} size={20} />{/snippet}

<span>
  {#if file && showsInline(file)}
    <Picture fileId={file.id} fallback={icon} />
  {:else}
    {@render icon()}
  {/if}
</span>

<style>
  span {
    position: relative;
    display: grid;
    flex: none;
    place-items: center;
    width: 2.5rem;
    height: 2.5rem;
    border-radius: var(--round);
    background: var(--accent-soft);
    color: var(--accent);
  }
</style>
