<script lang="ts">
  import type { EdgeHealth, EtcdMember, Region } from '../api/types'
  import { cluster } from '../model/health.svelte'
  import { etcdBadge, evacuationBadge, healthBadge } from '../model/verdicts'
  import { i18n } from '../strings/i18n.svelte'
  import Badge from './Badge.svelte'
  import ServerText from './ServerText.svelte'

  /** The health of a region's etcd members and edges. */
  let { region, edges }: { region: Region; edges: EdgeHealth[] } = $props()
  const { t } = $derived(i18n)
  const { health } = $derived(cluster.report)
  const etcd = $derived(health?.etcd?.find((e) => e.region === region.id))
  const members: EtcdMember[] = $derived(
    etcd?.members ?? (region.etcdEndpoints ?? []).map((endpoint) => ({ endpoint })),
  )
</script>

<div class="services">
  <div>
    <p><span class="quiet">{t.region.etcd}</span> <Badge {...etcdBadge(etcd, t)} /></p>
    <ul aria-label="{region.id}: {t.region.etcd}">
      {#each members as m, i (i)}
        <li>
          {m.endpoint || m.name || m.id}
          {#if etcd}<Badge
              text={m.healthy ? t.health.states.healthy : t.health.unhealthy}
              tone={m.healthy ? 'good' : 'bad'}
            />{/if}
          {#if m.error}<div class="quiet"><ServerText text={m.error} /></div>{/if}
        </li>
      {/each}
    </ul>
  </div>
  {#if edges.length}
    <div>
      <p><span class="quiet">{t.region.edges(edges.length)}</span></p>
      <ul aria-label="{region.id}: {t.region.edges(edges.length)}">
        {#each edges as e (e.id)}
          {const verdict = $derived(health?.verdicts?.find((v) => v.edge === e.id))}
          <li>
            <a href={e.url} title={e.url}>{e.id}</a>
            <Badge {...healthBadge(e.health, verdict?.state === e.health ? verdict?.cause : '', t)} />
            {#if verdict?.evacuation}<Badge {...evacuationBadge(verdict.evacuation, t)} />{/if}
          </li>
        {/each}
      </ul>
    </div>
  {/if}
</div>

<style>
  .services {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(min(20rem, 100%), 1fr));
    gap: var(--s3) var(--s8);
    overflow-wrap: anywhere;
  }

  ul {
    display: grid;
    gap: var(--s1);
    margin: var(--s1) 0 0;
    padding: 0;
    list-style: none;
  }
</style>
