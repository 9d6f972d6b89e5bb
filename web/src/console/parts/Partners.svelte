<script lang="ts">
  import type { Cell } from '../api/types'
  import { cellBackups } from '../model/protection.svelte'
  import { formatLag } from '../model/standby'
  import { i18n } from '../strings/i18n.svelte'
  import Backup from './Backup.svelte'
  import Badge from './Badge.svelte'
  import Scroll from './Scroll.svelte'
  import ServerText from './ServerText.svelte'

  /** A cell's standbys, the cells that it replicates with, and its backup. */
  let { cell }: { cell: Cell } = $props()
  const { t, f } = $derived(i18n)
  $effect(cellBackups.watch)
  const backup = $derived(cellBackups.error ? { state: 'unknown' } : cellBackups.value?.[cell.id ?? ''])
</script>

<section class="card" aria-labelledby="standbys">
  <h2 id="standbys">{t.standby.section}</h2>
  <dl class="facts">
    <div>
      <dt>{t.standby.here}</dt>
      <dd>{f.count(cell.standbys)}</dd>
    </div>
    <div>
      <dt>{t.standby.reserved}</dt>
      <dd>{f.count(cell.reservedConnections)}</dd>
    </div>
    <div>
      <dt>{t.standby.retainedCopies}</dt>
      <dd>{f.count(cell.retainedCopies)}</dd>
    </div>
    <div>
      <dt>{t.backup.title}</dt>
      <dd><Backup {backup} /></dd>
    </div>
  </dl>
  {#if backup?.destination}<p class="quiet long">{t.backup.destination}: {backup.destination}</p>{/if}
  {#if backup?.error}<p class="wrong">{t.backup.title}: <ServerText text={backup.error} /></p>{/if}
  {#if cell.partners?.length}
    <Scroll label={t.standby.partner}>
      <table>
        <thead>
          <tr>
            <th scope="col">{t.standby.partner}</th>
            <th scope="col" class="number">{t.standby.there}</th>
            <th scope="col" class="number">{t.standby.here}</th>
            <th scope="col" class="number">{t.standby.lag}</th>
          </tr>
        </thead>
        <tbody>
          {#each cell.partners as p (p.cell)}
            <tr>
              <th scope="row"><a href="/cells/{p.cell}">{p.cell}</a></th>
              <td class="number">{f.count(p.standbysThere)}</td>
              <td class="number">{f.count(p.standbysHere)}</td>
              <td class="number">
                {#if Number(p.failingUs ?? 0)}
                  <Badge text={t.standby.failing(formatLag(p.failingUs, t, f))} tone="bad" />
                {:else}
                  {formatLag(p.lagUs, t, f)}
                {/if}
              </td>
            </tr>
          {/each}
        </tbody>
      </table>
    </Scroll>
  {/if}
</section>
