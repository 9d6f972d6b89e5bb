<script lang="ts">
  import Button from '../../ui/Button.svelte'
  import { rebalance, setPolicy } from '../actions/moves'
  import type { Fleet } from '../model/fleet.svelte'
  import { isOver } from '../model/moves'
  import { words } from '../strings/words.svelte'
  import Convoy from '../parts/Convoy.svelte'
  import Do from '../parts/Do.svelte'
  import Move from '../parts/Move.svelte'

  /** The moves page: migration batches, current and past moves, and the rebalancing policy. */
  let { f: all }: { f: Fleet } = $props()
  const { t, f } = $derived(words)
  const convoysShown = 5
  let overShown = $state(10)
  const under = $derived(all.moves.filter((m) => !isOver(m)))
  const over = $derived(all.moves.filter(isOver))
  const p = $derived(all.policy)
</script>

<header class="head">
  <h1 tabindex="-1">{t.move.title}</h1>
  <div class="actions"><Do main action={rebalance()} /></div>
</header>

{#if all.convoys.length}
  <section aria-labelledby="convoys">
    <h2 id="convoys">{t.convoy.title}</h2>
    {#each all.convoys.slice(0, convoysShown) as convoy (convoy.id)}<Convoy {convoy} />{/each}
  </section>
{/if}

<section aria-labelledby="under">
  <h2 id="under">{t.move.under}</h2>
  {#each under as move (move.number)}<Move {move} />{:else}<p class="quiet">{t.move.none}</p>{/each}
</section>

<section class="card" aria-labelledby="policy">
  <header class="head">
    <h2 id="policy">{t.balance.policy}</h2>
    <div class="actions"><Do action={setPolicy(p)} /></div>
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
      <dd>{f.percent(p.headroom ?? 0.2)}</dd>
    </div>
    <div>
      <dt>{t.balance.windows}</dt>
      <dd>{(p.windows ?? []).join('; ') || t.balance.always}</dd>
    </div>
    <div>
      <dt>{t.balance.pauseMax}</dt>
      <dd>{f.time(Number(p.pauseMaxUs ?? 0) / 1000)}</dd>
    </div>
  </dl>
</section>

<section aria-labelledby="over">
  <h2 id="over">{t.move.over}</h2>
  {#each over.slice(0, overShown) as move (move.number)}<Move {move} />{:else}<p class="quiet">
      {t.move.noneOver}
    </p>{/each}
  {#if over.length > overShown}<div><Button onclick={() => (overShown += 20)}>{t.more}</Button></div>{/if}
</section>
