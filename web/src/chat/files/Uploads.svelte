<script lang="ts">
  import { RotateCcw, X } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import Progress from '../../ui/Progress.svelte'
  import type { Upload } from '../model/file-types'
  import { t } from '../t'
  import { describe, formatSize } from './format'
  import Preview from './Preview.svelte'
  import { uploadProblem } from './problem'

  /** The files of a draft. `onaction` is called after a click that removes the clicked button. */
  let { uploads, onaction }: { uploads: readonly Upload[]; onaction: () => void } = $props()
</script>

<ul aria-label={t.attachments}>
  {#each uploads as upload (upload)}
    {const { name, size, state, problem } = $derived(upload)}
    <li class={{ bad: state === 'failed' || state === 'interrupted' }}>
      <Preview file={upload.file} />
      <div>
        <bdi class="cut" title={name}>{name}</bdi>
        {#if problem}
          <p role="alert" {@attach (p) => void p.closest('li')?.scrollIntoView({ block: 'nearest' })}>
            {uploadProblem(problem)}
          </p>
        {:else if state === 'interrupted'}
          <p>{t.uploadInterrupted}</p>
        {:else if state === 'uploading'}
          <p class="cut">{t.uploadProgress(formatSize(upload.sent), formatSize(size))}</p>
          <Progress label={t.uploading(name)} value={upload.sent} max={size || 1} />
        {:else}
          <p class="cut">{describe(upload)}</p>
        {/if}
      </div>
      {#if state === 'failed'}
        <Button
          kind="plain"
          small
          icon={RotateCcw}
          label={t.retryUpload(name)}
          onclick={() => (upload.retry(), onaction())}
        />
      {/if}
      <Button
        kind="plain"
        small
        icon={X}
        label={state === 'uploading' ? t.cancelUpload(name) : t.removeFile(name)}
        onclick={() => (upload.remove(), onaction())}
      />
    </li>
  {/each}
</ul>

<style>
  ul {
    display: grid;
    grid-template-columns: repeat(auto-fill, minmax(min(15rem, 100%), 1fr));
    gap: var(--s2);
    max-height: 30dvh;
    margin: 0;
    padding: 0 var(--s3) var(--s2);
    overflow-y: auto;
  }

  li {
    display: flex;
    align-items: center;
    gap: var(--s2);
    min-height: 3.75rem;
    padding: var(--s1) var(--s1) var(--s1) var(--s2);
    border: 1px solid var(--line);
    border-radius: var(--round-large);
  }

  div {
    display: grid;
    flex: 1;
    grid-template-columns: minmax(0, 1fr);
    gap: 2px;
    font-size: var(--small);
    line-height: 1.3;
  }

  bdi {
    justify-self: start;
    max-width: 100%;
    font-weight: var(--strong);
  }

  p {
    color: var(--quiet);
    font-variant-numeric: tabular-nums;
    overflow-wrap: anywhere;
  }

  .bad {
    grid-column: 1 / -1;
    border-color: var(--bad);
  }

  .bad p {
    color: var(--bad);
  }
</style>
