<script lang="ts">
  import Button from '../../ui/Button.svelte'
  import { rebalance, setPolicy } from '../actions/moves'
  import type { Fleet } from '../model/fleet.svelte'
  import { hasEnded } from '../model/moves'
  import { serverText } from '../model/server-text'
  import { i18n } from '../strings/i18n.svelte'
  import Batch from '../parts/Batch.svelte'
  import ActionButton from '../parts/ActionButton.svelte'
  import Move from '../parts/Move.svelte'

  /** The moves page: migration batches, current and past moves, and the rebalancing policy. */
  let { f: all }: { f: Fleet } = $props()
  const { t, f } = $derived(i18n)
  const batchesShown = 5
  let endedShown = $state(10)
  const active = $derived(all.moves.filter((m) => !hasEnded(m)))
  const ended = $derived(all.moves.filter(hasEnded))
  const p = $derived(all.policy)
</script>

<header class="head">
  <h1 tabindex="-1">{t.move.title}</h1>
  <div class="actions"><ActionButton main action={rebalance()} /></div>
</header>

{#if all.batches.length}
  <section aria-labelledby="convoys">
    <h2 id="convoys">{t.batch.title}</h2>
    {#each all.batches.slice(0, batchesShown) as convoy (convoy.id)}<Batch {convoy} />{/each}
  </section>
{/if}

<section aria-labelledby="under">
  <h2 id="under">{t.move.inProgress}</h2>
  {#each active as move (move.number)}<Move {move} />{:else}<p class="quiet">{t.move.none}</p>{/each}
</section>

<section class="card" aria-labelledby="policy">
  <header class="head">
    <h2 id="policy">{t.balance.policy}</h2>
    <div class="actions"><ActionButton action={setPolicy(p)} /></div>
  </header>
  <dl class="facts">
    <div>
      <dt>{t.balance.title}</dt>
      <dd>{p.automatic ? t.balance.automatic : t.balance.manual}</dd>
    </div>
    <div>
      <dt>{t.balance.perHour}</dt>
      <dd>{f.count(p.movesPerHour)}</dd>
    </div>
    <div>
      <dt>{t.balance.headroom}</dt>
      <dd>{f.setting.percent(p.headroom ?? 0.2)}</dd>
    </div>
    <div>
      <dt>{t.balance.windows}</dt>
      <dd>{(p.windows ?? []).join('; ') || t.balance.always}</dd>
    </div>
    <div>
      <dt>{t.balance.pauseMax}</dt>
      <dd>{f.setting.duration(Number(p.pauseMaxUs ?? 0) / 1000)}</dd>
    </div>
  </dl>
  {#if p.paused}<p class="quiet">{t.balance.paused(serverText(p.paused, t))}</p>{/if}
</section>

<section aria-labelledby="over">
  <h2 id="over">{t.move.history}</h2>
  {#each ended.slice(0, endedShown) as move (move.number)}<Move {move} />{:else}<p class="quiet">
      {t.move.noHistory}
    </p>{/each}
  {#if ended.length > endedShown}<div><Button onclick={() => (endedShown += 20)}>{t.more}</Button></div>{/if}
</section>
