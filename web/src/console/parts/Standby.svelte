<script lang="ts">
  import Notice from '../../ui/Notice.svelte'
  import Progress from '../../ui/Progress.svelte'
  import { failoverActions, setStandby } from '../actions/standby'
  import type { Workspace } from '../api/types'
  import { Poller } from '../model/poller.svelte'
  import { reportIntervalMs } from '../model/protection.svelte'
  import { formatLag, hasDefaultStandby, standbyBadge, standbyStatus } from '../model/standby'
  import { i18n } from '../strings/i18n.svelte'
  import Actions from './Actions.svelte'
  import Backup from './Backup.svelte'
  import Badge from './Badge.svelte'
  import ServerText from './ServerText.svelte'

  interface Props {
    w: Workspace
    cells: { region: string; cell: string }[]
    done: () => void
  }

  /** A workspace's standby, retained copies and backup. */
  let { w, cells, done }: Props = $props()
  const { t, f } = $derived(i18n)
  const status = $derived(standbyStatus(w))
  const copied = $derived(Number(w.standby?.changesCopied ?? 0))
  const total = $derived(copied + Number(w.standby?.changesBehind ?? 0))
  const problem = $derived(w.standby?.error || w.unplacedReason)

  const id = $derived(w.id)
  const report = $derived.by(() => {
    const workspace = id
    return new Poller((rpc) => rpc('GetBackupStatus', { workspace }), reportIntervalMs)
  })
  $effect(() => report.watch())
  const backup = $derived(report.error ? { state: 'unknown' } : report.value?.workspaces?.[0])
</script>

<section class="card" aria-labelledby="standby">
  <header class="head">
    <h2 id="standby">{t.standby.section}</h2>
    {#if w.promoting}<Badge text={t.standby.promoting} tone="busy" />{/if}
    <div class="actions">
      <Actions shown={2} of={t.standby.title} actions={[setStandby(w, cells), ...failoverActions(w)]} {done} />
    </div>
  </header>
  <dl class="facts">
    <div>
      <dt>{t.standby.title}</dt>
      <dd>
        <Badge {...standbyBadge(status, t)} />
        {#if hasDefaultStandby(w)}<span class="quiet">{t.standby.byDefault}</span>{/if}
      </dd>
    </div>
    {#if w.standby}
      <div>
        <dt>{t.standby.cell}</dt>
        <dd><a href="/cells/{w.standby.cell}">{w.standby.cell}</a> ({w.standby.region})</dd>
      </div>
      <div>
        <dt>{t.standby.lag}</dt>
        <dd>{formatLag(w.standby.lagUs, t, f)}</dd>
      </div>
    {/if}
    {#if Number(w.standby?.notReadySinceUs ?? 0)}
      <div>
        <dt>{t.standby.since}</dt>
        <dd>{f.when(w.standby?.notReadySinceUs)}</dd>
      </div>
    {/if}
    <div>
      <dt>{t.standby.timeline}</dt>
      <dd>{f.count(w.timeline)}</dd>
    </div>
    <div>
      <dt>{t.backup.title}</dt>
      <dd><Backup {backup} /></dd>
    </div>
    {#if Number(backup?.newestPointUs ?? 0)}
      <div>
        <dt>{t.backup.newest}</dt>
        <dd>{f.when(backup?.newestPointUs)}</dd>
      </div>
    {/if}
  </dl>
  {#if status !== 'ready' && total > 0}
    <Progress label={t.standby.progress} max={total} value={copied} />
    <p class="quiet">{t.standby.copied(f.count(copied), f.count(total), f.bytes(w.standby?.bytesCopied))}</p>
  {/if}
  {#if problem}<Notice kind="warn">{t.standby.title}: <ServerText text={problem} /></Notice>{/if}
  {#if backup?.error}<Notice kind="warn">{t.backup.title}: <ServerText text={backup.error} /></Notice>{/if}
  {#each w.retainedCopies ?? [] as copy (copy.cell)}
    <Notice kind="info">
      <p>{t.standby.retained(copy.cell ?? '', f.when(copy.sinceUs))}</p>
      <p class="long"><code>parley workspace export-lost {w.slug} --to FILE</code></p>
      <p class="long"><code>parley workspace discard-copy {w.slug} --cell {copy.cell}</code></p>
    </Notice>
  {/each}
</section>
