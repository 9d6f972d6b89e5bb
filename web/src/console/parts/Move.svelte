<script lang="ts">
  import Progress from '../../ui/Progress.svelte'
  import { actionsOf } from '../actions/moves'
  import type { Migration } from '../api/types'
  import { errorOf, hasEnded, remainingMs, phaseOf, progressOf, type Phase } from '../model/moves'
  import { i18n } from '../strings/i18n.svelte'
  import Actions from './Actions.svelte'
  import Badge from './Badge.svelte'
  import ServerText from './ServerText.svelte'

  /** A card with a move's phase, progress and available actions. */
  let { move: m, named = true }: { move: Migration; named?: boolean } = $props()
  const { t, f } = $derived(i18n)
  const phase = $derived(phaseOf(m))
  const left = $derived(remainingMs(m))
  const pauseMs = $derived(Number(m.pauseUs ?? 0) / 1000)
  const error = $derived(m.why || errorOf(m))
  const tones: Partial<Record<Phase, 'good' | 'bad' | 'warn' | 'busy'>> = {
    moved: 'good',
    finished: 'good',
    stayed: 'bad',
    aborted: 'bad',
    paused: 'warn',
    ready: 'warn',
    copying: 'busy',
    switching: 'busy',
    committed: 'busy',
  }
  const facts = $derived(
    [
      [t.move.progress, f.bytes(m.bytes)],
      !hasEnded(m) && [t.move.behind, t.move.changes(f.count(m.behind))],
      left !== undefined && [t.move.left, t.move.about(f.time(left))],
      pauseMs > 0 && [t.move.pause, f.wait(pauseMs)],
      !hasEnded(m) && Number(m.aheadUntilUs ?? 0) > 0 && [t.move.deadline, f.when(m.aheadUntilUs)],
      !hasEnded(m) && Number(m.maxBytesPerS ?? 0) > 0 && [t.fields.throttle, f.setting.byteRate(m.maxBytesPerS ?? 0)],
      [t.move.begun, f.when(phase === 'later' ? m.notBeforeUs : m.begunUs)],
      [t.move.by, m.actor ?? ''],
    ].filter((fact): fact is [string, string] => !!fact),
  )
  const title = $derived(named ? (m.slug ?? '') : t.move.one(m.number ?? ''))
</script>

<article class="card" aria-label="{title}: {m.from} → {m.to}">
  <header class="head">
    <h3>
      {#if named}<a href="/workspaces/{m.workspace}">{title}</a>{:else}{title}{/if}
    </h3>
    <span><a href="/cells/{m.from}">{m.from}</a> → <a href="/cells/{m.to}">{m.to}</a></span>
    <Badge text={t.move.phases[phase]} tone={tones[phase]} />
    <div class="actions"><Actions actions={actionsOf(m)} of={title} /></div>
  </header>
  {#if !hasEnded(m)}<Progress label={t.move.progress} value={progressOf(m)} />{/if}
  <dl class="facts">
    {#each facts as [name, value] (name)}<div>
        <dt>{name}</dt>
        <dd>{value}</dd>
      </div>{/each}
  </dl>
  {#if error}
    <p class="wrong reason"><ServerText text={error} /></p>
  {:else if m.waiting && phase === 'copying'}
    <p class="quiet">{t.move.waiting} <ServerText text={m.trouble} /></p>
  {/if}
</article>

<style>
  article {
    display: grid;
    gap: var(--s3);
  }
</style>
