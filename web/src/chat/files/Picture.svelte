<script lang="ts">
  import type { Snippet } from 'svelte'
  import type { FileVariant } from '../model/file-types'
  import { getNavigation } from '../navigation.svelte'

  interface Props {
    fileId: string
    variant?: FileVariant
    alt?: string
    fit?: 'cover' | 'contain'
    /** Shown if the image fails to load. */
    fallback?: Snippet
  }

  /**
   * An image that fills its positioned parent, so loading it never changes the layout. If the page's own edge fails, it
   * loads through the API, which retries and fails over.
   */
  let { fileId, variant = 'thumbnail', alt = '', fit = 'cover', fallback }: Props = $props()
  const nav = getNavigation()

  const key = $derived(`${fileId}/${variant}`)
  const online = $derived(nav.workspace?.status === 'online')
  /** The image whose direct URL has failed. */
  let refused = $state('')
  /** The result of loading through the API. The URL is empty after a failure. */
  let fetched = $state.raw<{ key: string; url: string }>()

  const direct = $derived.by(() => {
    const [id = '', kind] = key.split('/')
    return refused === key ? '' : (nav.workspace?.files.url(id, kind as FileVariant) ?? '')
  })
  const src = $derived(direct || (fetched?.key === key ? fetched.url : undefined))

  // This runs again after a reconnect, which retries a failed image.
  $effect(() => {
    void online
    if (direct) return
    const wanted = key
    void nav.workspace?.files
      .imageUrl(fileId, variant)
      .catch(() => '')
      .then((url) => wanted === key && (fetched = { key, url }))
  })

  function onerror() {
    if (direct) refused = key
    else fetched = { key, url: '' }
  }
</script>

{#if src}
  {#key src}<img {src} {alt} class={fit} loading="lazy" decoding="async" draggable="false" {onerror} />{/key}
{:else if src === ''}
  {@render fallback?.()}
{/if}

<style>
  img {
    position: absolute;
    inset: 0;
    width: 100%;
    height: 100%;
    border-radius: inherit;
    color: transparent;
    object-fit: cover;
  }

  .contain {
    object-fit: contain;
  }
</style>
