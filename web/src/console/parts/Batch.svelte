<script lang="ts">
  import Progress from '../../ui/Progress.svelte'
  import { stopBatch } from '../actions/moves'
  import type { Convoy } from '../api/types'
  import { batchRemainingMs } from '../model/moves'
  import { i18n } from '../strings/i18n.svelte'
  import ActionButton from './ActionButton.svelte'
  import ServerText from './ServerText.svelte'

  /** A card for a migration batch: a drain or a rebalance plan. */
  let { convoy: c }: { convoy: Convoy } = $props()
  const { t, f } = $derived(i18n)
  const ended = $derived(Number(c.endedUs ?? 0) > 0)
  const left = $derived(batchRemainingMs(c))
  const title = $derived(
    c.cell
      ? t.batch.cell(c.cell, ended)
      : c.region
        ? t.batch.region(c.region, ended)
        : t.batch.plan(c.plan ?? '', ended),
  )
</script>

<article class="card" aria-label={title}>
  <header class="head">
    <h3>{title}</h3>
    <div class="actions">
      {#if !ended}<ActionButton action={stopBatch(c)} />{/if}
    </div>
  </header>
  {#if !ended}<Progress label={title} max={Math.max(1, c.workspaces ?? 0)} value={c.moved ?? 0} />{/if}
  <p>
    {t.batch.moved(f.count(c.moved), f.count(c.workspaces))}.
    {#if left !== undefined}{t.move.left}: {t.move.about(f.time(left))}.{/if}
    {#if ended && !c.halted}{t.batch.done(f.when(c.endedUs))}.{/if}
  </p>
  {#if c.halted}<p class="wrong lines">{t.batch.halted}: <ServerText text={c.halted} /></p>{/if}
  <p class="quiet">{t.batch.by(c.actor ?? '', f.when(c.begunUs))}</p>
</article>

<style>
  article {
    display: grid;
    gap: var(--s2);
  }
</style>
