<script lang="ts">
  import Button from '../../../ui/Button.svelte'
  import { formatNumber } from '../../../ui/language.svelte'
  import Notice from '../../../ui/Notice.svelte'
  import { serverMessage } from '../../server-text'
  import { formatFull } from '../../time'
  import Summary from '../Summary.svelte'
  import { changeKinds, type Run } from './api'
  import { d } from './strings'

  /** The result of a synchronization or a dry run. */
  let { run, dry = false, onconfirm }: { run: Run; dry?: boolean; onconfirm?: (run: Run) => void } = $props()

  const title = $derived(dry ? d.lastDryRun : d.lastRun)
  const changes = $derived(changeKinds.filter((kind) => run[kind] > 0))
  const failed = $derived(run.outcome === 'failed')
  const stopped = $derived(run.outcome === 'needs_confirmation')
</script>

<div class="run" role="group" aria-label={title}>
  <Summary {title} details={[formatFull(Date.parse(run.finished_ts)), !failed && d.found(run.users, run.groups)]} />
  {#if failed}<Notice kind="bad">{serverMessage(run.error ?? '')}</Notice>{/if}
  {#if stopped}<Notice kind="warn">{dry ? d.wouldStop : d.stopped}</Notice>{/if}
  {#if run.disabled}<p>{d.alreadyDeactivated}: <bdi>{run.disabled.join(', ')}</bdi></p>{/if}
  {#if changes.length > 0}
    {#if dry || stopped}<p>{d.planned}</p>{/if}
    <ul>
      {#each changes as kind (kind)}
        <li>
          {d.changes[kind]}: {formatNumber(run[kind])}
          {#if kind === 'users_deactivated' && run.deactivating}
            (<bdi>{run.deactivating.join(', ')}</bdi>{run.deactivating.length < run[kind] ? ', …' : ''})
          {/if}
        </li>
      {/each}
    </ul>
  {:else if !failed}
    <p>{d.noChanges}</p>
  {/if}
  {#if run.skipped > 0}
    <Notice kind="warn">
      {d.skipped(run.skipped)}
      <ul>
        {#each run.problems ?? [] as problem, index (index)}<li dir="auto">{serverMessage(problem)}</li>{/each}
      </ul>
    </Notice>
  {/if}
  {#if stopped && onconfirm}
    <div>
      <Button kind="danger" onclick={() => onconfirm(run)}>
        {d.deactivate(run.users_deactivated)}
      </Button>
    </div>
  {/if}
</div>

<style>
  .run {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: var(--s2);
    overflow-wrap: anywhere;
  }

  ul {
    margin: 0;
    padding-inline-start: var(--s4);
  }
</style>
