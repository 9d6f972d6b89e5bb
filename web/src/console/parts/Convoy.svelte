<script lang="ts">
  import Progress from '../../ui/Progress.svelte'
  import { stopConvoy } from '../actions/moves'
  import type { Convoy } from '../api/types'
  import { convoyLeftMs } from '../model/moves'
  import { words } from '../strings/words.svelte'
  import Do from './Do.svelte'

  /** A card for a migration batch: a drain or a rebalance plan. */
  let { convoy: c }: { convoy: Convoy } = $props()
  const { t, f } = $derived(words)
  const over = $derived(Number(c.endedUs ?? 0) > 0)
  const left = $derived(convoyLeftMs(c))
  const title = $derived(
    c.cell
      ? t.convoy.cell(c.cell, over)
      : c.region
        ? t.convoy.region(c.region, over)
        : t.convoy.plan(c.plan ?? '', over),
  )
</script>

<article class="card" aria-label={title}>
  <header class="head">
    <h3>{title}</h3>
    <div class="actions">
      {#if !over}<Do action={stopConvoy(c)} />{/if}
    </div>
  </header>
  {#if !over}<Progress label={title} max={Math.max(1, c.workspaces ?? 0)} value={c.moved ?? 0} />{/if}
  <p>
    {t.convoy.moved(f.count(c.moved), f.count(c.workspaces))}.
    {#if left !== undefined}{t.move.left}: {t.move.about(f.time(left))}.{/if}
    {#if over && !c.halted}{t.convoy.done(f.when(c.endedUs))}.{/if}
  </p>
  {#if c.halted}<p class="wrong lines">{t.convoy.halted}: {c.halted}</p>{/if}
  <p class="quiet">{t.convoy.by(c.actor ?? '', f.when(c.begunUs))}</p>
</article>

<style>
  article {
    display: grid;
    gap: var(--s2);
  }
</style>
