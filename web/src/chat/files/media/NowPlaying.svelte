<script lang="ts">
  import { X } from 'lucide'
  import Button from '../../../ui/Button.svelte'
  import { uiStrings } from '../../../ui/i18n'
  import type { StoredFile } from '../../model/file-types'
  import type { Files } from '../../model/types'
  import { s } from '../../sidebar/strings'
  import { playback } from './playback.svelte'
  import Player from './Player.svelte'

  /** Continues a file whose message has left the screen. */
  let { files, file }: { files: Files; file: StoredFile } = $props()

  const close = () => void (playback.detached = undefined)
</script>

<section aria-label={s.nowPlaying} onendedcapture={close}>
  <header>
    <bdi class="cut">{file.name}</bdi>
    <Button kind="plain" icon={X} label={uiStrings.close} onclick={close} />
  </header>
  <Player {files} {file} onfail={close} detached />
</section>

<style>
  section {
    position: fixed;
    inset-block-start: 3.75rem;
    inset-inline-end: var(--s4);
    z-index: 4;
    width: min(20rem, 100vw - 2 * var(--s4));
    border-radius: var(--round-large);
    background: var(--raised);
    box-shadow: var(--shadow);
    overflow: hidden;
  }

  header {
    display: flex;
    align-items: center;
    justify-content: space-between;
    padding-inline-start: var(--s3);
  }
</style>
