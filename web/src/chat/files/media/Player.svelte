<script lang="ts">
  import { Play } from 'lucide'
  import { onDestroy, untrack } from 'svelte'
  import Button from '../../../ui/Button.svelte'
  import { toastOnError } from '../../../ui/toasts.svelte'
  import type { StoredFile } from '../../model/file-types'
  import type { Files } from '../../model/types'
  import { playback } from './playback.svelte'
  import { s } from './strings'

  interface Props {
    files: Files
    file: StoredFile
    /** Called if the browser cannot play the file. */
    onfail: () => void
    /** Set for the floating player, which starts by itself. */
    detached?: boolean
  }

  /**
   * Streams audio or video from the page's own edge. A media element cannot authenticate to other edges, so after a
   * failover the player downloads the file, but only if the user wants to play it.
   */
  let { files, file, onfail, detached = false }: Props = $props()
  // The props are gone when the player is destroyed.
  const source = untrack(() => ({ files, file }))

  const downloadBytesMax = 250 * 2 ** 20
  const reloadsMax = 3

  let src = $state(untrack(() => files.url(file.id, 'content')))
  let player = $state<HTMLMediaElement>()
  let loading = $state(false)
  /** Set once the browser has shown that it supports the format. */
  let playable = false
  let playing = untrack(() => detached)
  let position = playback.position(source.file.id)
  let reloads = 0
  let blobUrl = ''
  let destroyed = false

  onDestroy(() => {
    destroyed = true
    URL.revokeObjectURL(blobUrl)
    if (playing && !detached) queueMicrotask(() => (playback.detached = source))
  })

  /** Finds another source. Browsers report a failed request and an unsupported format with the same error. */
  async function reload() {
    src = ''
    loading = true
    try {
      src = (await files.recoveredUrl(file.id)) || (playing ? await download() : '')
    } finally {
      loading = false
    }
  }

  async function download(): Promise<string> {
    if (file.size > downloadBytesMax) {
      onfail()
      return ''
    }
    const blob = await files.download(file.id)
    // Safari needs the type. A browser never runs audio or video as a page.
    const type = /^(audio|video)\//.test(file.type) ? file.type : blob.type
    return destroyed ? '' : (blobUrl = URL.createObjectURL(blob.slice(0, blob.size, type)))
  }

  function onerror() {
    position = player?.currentTime || position
    const undecodable = player?.error?.code === MediaError.MEDIA_ERR_DECODE
    if (blobUrl || undecodable || ++reloads > (playable ? reloadsMax : 1)) onfail()
    else toastOnError(reload())
  }

  function onloadedmetadata() {
    if (!player) return
    playable = true
    if (position) player.currentTime = position
    if (playing) void player.play().catch(() => undefined)
  }

  function play() {
    playing = true
    reloads = 0
    toastOnError(reload())
  }

  const video = $derived(file.type.startsWith('video/'))
  const attributes = $derived({
    src,
    controls: true,
    preload: 'metadata' as const,
    'aria-label': file.name,
    onerror,
    onloadedmetadata,
    onplay: () => {
      playing = true
      if (!detached) playback.detached = undefined
    },
    ontimeupdate: () => player?.readyState && playback.remember(source.file.id, player.ended ? 0 : player.currentTime),
    // A failed request pauses the player too.
    onpause: () => (playing &&= !!player?.error),
  })
</script>

<div class={{ video }}>
  {#if !src}
    <Button icon={Play} busy={loading} aria-label={s.playNamed(file.name)} onclick={play}>{s.play}</Button>
  {:else if video}
    <video bind:this={player} {...attributes} playsinline></video>
  {:else}
    <audio bind:this={player} {...attributes}></audio>
  {/if}
</div>

<style>
  div {
    position: relative;
    display: grid;
    place-items: center;
    height: 3.5rem;
    padding: 0 var(--s2);
  }

  .video {
    height: auto;
    aspect-ratio: 16 / 9;
  }

  video {
    position: absolute;
    inset: 0;
    width: 100%;
    height: 100%;
    background: black;
    outline-offset: -2px;
  }

  audio {
    width: 100%;
    height: 2.5rem;
  }
</style>
