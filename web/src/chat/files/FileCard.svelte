<script lang="ts">
  import { Download } from 'lucide'
  import type { Snippet } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import type { StoredFile } from '../model/file-types'
  import { getNavigation } from '../navigation.svelte'
  import { t } from '../t'
  import { download } from './download'
  import { describe, isImage } from './format'
  import Preview from './Preview.svelte'

  interface Props {
    file: StoredFile
    /** Opens an image in the viewer. A PDF opens in the browser's viewer, and other files are downloaded. */
    onview: () => void
    /** Replaces the type and size. */
    details?: Snippet
    /** Additional buttons. */
    children?: Snippet
  }

  let { file, onview, details, children }: Props = $props()
  const nav = getNavigation()

  const save = () => nav.workspace && download(nav.workspace.files, file)

  function open() {
    const url = file.type === 'application/pdf' && nav.workspace?.files.url(file.id, 'content')
    if (url) window.open(`${url}&inline=1`, '_blank', 'noopener')
    else save()
  }
</script>

<div class="file">
  <button class="bare" title={file.name} onclick={() => (isImage(file) ? onview() : open())}>
    <Preview {file} />
    <span class="words">
      <bdi class="cut">{file.name}</bdi>
      <small class="cut">
        {#if details}{@render details()}{:else}{describe(file)}{/if}
      </small>
    </span>
  </button>
  {@render children?.()}
  <Button kind="plain" small icon={Download} label={t.downloadFile(file.name)} onclick={save} />
</div>

<style>
  .file {
    display: flex;
    align-items: center;
    gap: var(--s1);
    min-width: 0;
    padding: var(--s2);
    border: 1px solid var(--line);
    border-radius: var(--round-large);
    background: var(--page);
  }

  button {
    display: flex;
    flex: 1;
    align-items: center;
    gap: var(--s3);
    min-width: 0;
    border-radius: var(--round);
  }

  button:hover bdi {
    text-decoration: underline;
  }

  .words {
    display: grid;
    justify-items: start;
    min-width: 0;
    line-height: 1.35;
  }

  .words > * {
    max-width: 100%;
  }

  bdi {
    font-weight: var(--strong);
  }

  small {
    color: var(--quiet);
    font-size: var(--small);
  }
</style>
