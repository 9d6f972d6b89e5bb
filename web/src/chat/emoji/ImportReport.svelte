<script lang="ts">
  import Notice from '../../ui/Notice.svelte'
  import Progress from '../../ui/Progress.svelte'
  import type { EmojiImport } from './import.svelte'
  import { s } from './strings'

  let { job }: { job: EmojiImport } = $props()
</script>

{#if job.running}
  <p role="status">{s.importing}</p>
  <Progress label={s.importing} value={job.total ? job.done : undefined} max={job.total} />
{:else}
  {#if job.problem}<Notice kind="bad">{s.stopped(job.problem)}</Notice>{/if}
  <Notice kind={job.failures.length > 0 ? 'warn' : 'info'}>
    {s.imported(job.added, job.existing, job.failures.length)}
  </Notice>
  {#if job.failures.length > 0}
    <!-- svelte-ignore a11y_no_noninteractive_tabindex (keyboard users must be able to scroll) -->
    <ul aria-label={s.failures} tabindex="0">
      {#each job.failures as failure (failure)}
        <li><bdi>{failure.source}</bdi> <span>{failure.reason}</span></li>
      {/each}
    </ul>
  {/if}
{/if}

<style>
  ul {
    display: grid;
    gap: var(--s1);
    max-height: 10rem;
    margin: 0;
    padding: 0;
    font-size: var(--small);
    list-style: none;
    overflow: auto;
    overflow-wrap: anywhere;
  }

  bdi {
    font-weight: var(--strong);
  }

  span {
    display: block;
  }
</style>
