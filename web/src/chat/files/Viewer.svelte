<script lang="ts">
  import { ChevronLeft, ChevronRight, Download, ImageOff, X, ZoomIn, ZoomOut } from 'lucide'
  import { untrack } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import Empty from '../../ui/Empty.svelte'
  import { modal } from '../../ui/focus'
  import { uiStrings } from '../../ui/i18n'
  import BackButton from '../BackButton.svelte'
  import type { StoredFile } from '../model/file-types'
  import { imageTypes } from '../model/files'
  import type { Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { t } from '../t'
  import { download } from './download'
  import { describe, isImage } from './format'
  import Picture from './Picture.svelte'

  interface Props {
    workspace: Workspace
    files: readonly StoredFile[]
    /** The image to show first. */
    fileId: string
    onclose: () => void
  }

  /** Shows the images among `files`, one at a time. It closes if the current one is deleted. */
  let { workspace, files, fileId, onclose }: Props = $props()
  const nav = getNavigation()

  let current = $state(untrack(() => fileId))
  let zoomed = $state(false)
  const images = $derived(files.filter(isImage))
  const at = $derived(images.findIndex((image) => image.id === current))
  const file = $derived(images[at])

  $effect(() => {
    if (!file) onclose()
  })

  function step(by: number) {
    current = images.at((at + by) % images.length)?.id ?? current
    zoomed = false
  }

  function onkeydown(event: KeyboardEvent) {
    const by = { ArrowLeft: -1, ArrowRight: 1 }[event.key]
    // The arrow keys scroll a zoomed image.
    if (!by || zoomed || event.altKey || event.metaKey) return
    event.preventDefault()
    step(by)
  }
</script>

<dialog {@attach modal} aria-label={t.imageViewer} {onkeydown} oncancel={onclose}>
  {#if file}
    <header>
      {#if nav.phone}<BackButton label={uiStrings.close} onclick={onclose} />{/if}
      <div class="words" aria-live="polite">
        <h2 class="cut"><bdi>{file.name}</bdi></h2>
        <p class="cut">
          {#if images.length > 1}{t.position(at + 1, images.length)} ·{/if}
          {describe(file)} · {file.width} × {file.height}
        </p>
      </div>
      <Button
        kind="plain"
        icon={zoomed ? ZoomOut : ZoomIn}
        label={zoomed ? t.fitToWindow : t.actualSize}
        onclick={() => (zoomed = !zoomed)}
      />
      <Button kind="plain" icon={Download} label={t.download} onclick={() => download(workspace.files, file)} />
      {#if !nav.phone}<Button kind="plain" icon={X} label={uiStrings.close} autofocus onclick={onclose} />{/if}
    </header>
    <!-- svelte-ignore a11y_no_noninteractive_tabindex (keyboard users must be able to scroll) -->
    <div class={['stage', { zoomed }]} role="group" aria-label={file.name} tabindex={zoomed ? 0 : undefined}>
      {#key file.id}
        <div class="image" style:--width={file.width} style:--height={file.height}>
          <!-- The thumbnail is already cached, so it appears while the original loads. -->
          {#if file.thumbnail && file.type === 'image/jpeg'}<Picture fileId={file.id} fit="contain" />{/if}
          <Picture
            fileId={file.id}
            variant={imageTypes.includes(file.type) ? 'content' : 'thumbnail'}
            alt={file.name}
            fit="contain"
          >
            {#snippet fallback()}<Empty icon={ImageOff} title={t.imageNotLoaded} />{/snippet}
          </Picture>
        </div>
      {/key}
    </div>
    {#if images.length > 1}
      <Button class="previous" icon={ChevronLeft} label={t.previousImage} onclick={() => step(-1)} />
      <Button class="next" icon={ChevronRight} label={t.nextImage} onclick={() => step(1)} />
    {/if}
  {/if}
</dialog>

<style>
  dialog {
    width: 100vw;
    max-width: none;
    height: 100dvh;
    max-height: none;
    padding: 0;
    border: 0;
    background: var(--side);
    color: var(--text);
  }

  dialog[open] {
    display: flex;
    flex-direction: column;
  }

  header {
    display: flex;
    align-items: center;
    gap: var(--s1);
    padding: var(--s2) var(--s2) var(--s2) var(--s4);
    border-bottom: 1px solid var(--line);
    background: var(--page);
  }

  .words {
    flex: 1;
    min-width: 0;
  }

  h2 {
    font-size: var(--body);
  }

  p {
    color: var(--quiet);
    font-size: var(--small);
  }

  .stage {
    container-type: size;
    display: flex;
    flex: 1;
    padding: var(--s3);
    outline-offset: -2px;
    overflow: auto;
  }

  .image {
    position: relative;
    display: grid;
    flex: none;
    width: min(var(--width) * 1px, 100cqw, 100cqh * var(--width) / var(--height));
    aspect-ratio: var(--width) / var(--height);
    margin: auto;
  }

  .zoomed .image {
    width: calc(var(--width) * 1px);
  }

  dialog > :global(button.button) {
    position: absolute;
    inset-block-start: 50%;
    border-radius: 50%;
    box-shadow: var(--shadow);
  }

  dialog > :global(.previous) {
    inset-inline-start: var(--s4);
  }

  dialog > :global(.next) {
    inset-inline-end: var(--s4);
  }
</style>
