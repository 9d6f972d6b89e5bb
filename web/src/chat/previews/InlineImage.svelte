<script lang="ts">
  import type { Snippet } from 'svelte'
  import { watchVisibility } from '../../ui/visibility'
  import { isImage } from '../files/format'
  import MessageFiles from '../files/MessageFiles.svelte'
  import type { StoredFile } from '../model/file-types'
  import { filePath } from '../model/paths'
  import { getNavigation } from '../navigation.svelte'
  import { getImages } from './images.svelte'

  interface Props {
    href: string
    /** Set for an uploaded image. */
    fileId?: string
    alt: string
    /** Shown until the image has loaded, and if it is unavailable. */
    children: Snippet
  }

  /** An image in a bot's message. The browser never contacts the image's site; it shows the server's copy. */
  let { href, fileId, alt, children }: Props = $props()
  const nav = getNavigation()
  const images = getImages()

  let visible = $state(false)
  /** A file that another message has shared. */
  let fetched = $state.raw<StoredFile>()
  const file = $derived(fileId ? (images?.file(fileId) ?? (fetched?.id === fileId ? fetched : undefined)) : undefined)
  const copy = $derived(images?.copyOf(href))

  const observe = (element: Element) =>
    watchVisibility(element.closest('article') ?? element, (now) => (visible ||= now))

  $effect(() => {
    if (!visible || file) return
    if (!fileId) return images?.request()
    // A user who cannot read the file sees its description.
    nav.workspace?.api.get<StoredFile>(filePath(fileId)).then(
      (found) => (fetched = found),
      () => undefined,
    )
  })
</script>

<div {@attach observe}>
  {#if file && isImage(file)}
    <MessageFiles message={{ files: [file], rich: undefined }} />
  {:else if copy}
    <a {href} title={href} target="_blank" rel="noopener noreferrer">
      <img src="data:{copy.type};base64,{copy.data}" width={copy.width} height={copy.height} {alt} />
    </a>
  {:else}
    {@render children()}
  {/if}
</div>

<style>
  a {
    display: block;
    width: fit-content;
    margin-block: var(--s1);
  }

  img {
    display: block;
    width: auto;
    max-width: 100%;
    height: auto;
    max-height: 18rem;
    border-radius: var(--round);
    box-shadow: 0 0 0 1px var(--line);
  }
</style>
