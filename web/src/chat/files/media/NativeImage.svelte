<script lang="ts">
  import type { StoredFile } from '../../model/file-types'
  import Picture from '../Picture.svelte'

  /** Shows the original of an image that only the browser may be able to decode, such as HEIC or AVIF. */
  let { file, onfail }: { file: StoredFile; onfail: () => void } = $props()

  // Safari, which decodes both formats, has no ImageDecoder. Other browsers avoid a useless download.
  const supported = $derived(!('ImageDecoder' in globalThis) || ImageDecoder.isTypeSupported(file.type))
</script>

{#snippet failed()}<span {@attach onfail}></span>{/snippet}

{#await supported then decodable}
  {#if decodable}
    <div><Picture fileId={file.id} variant="content" alt={file.name} fit="contain" fallback={failed} /></div>
  {:else}
    {@render failed()}
  {/if}
{/await}

<style>
  div {
    position: relative;
    aspect-ratio: 16 / 9;
  }
</style>
