<script lang="ts">
  import Notice from '../../ui/Notice.svelte'
  import Progress from '../../ui/Progress.svelte'
  import { dropKey, revokeToken, transferLeader } from '../actions/control'
  import { errorText } from '../model/errors'
  import { isUnhealthy, nodeName } from '../model/fleet.svelte'
  import { cluster } from '../model/health.svelte'
  import { Poller } from '../model/poller.svelte'
  import { healthBadge } from '../model/verdicts'
  import { i18n } from '../strings/i18n.svelte'
  import Badge from '../parts/Badge.svelte'
  import ActionButton from '../parts/ActionButton.svelte'
  import PollError from '../parts/PollError.svelte'
  import Scroll from '../parts/Scroll.svelte'

  /** The control plane page: nodes, operator tokens and signing keys. */
  const { t, f } = $derived(i18n)
  const pollIntervalMs = 3000
  const poller = new Poller(async (rpc) => {
    const [peers, status, tokens, keys] = await Promise.all([
      rpc('ListPeers', {}),
      rpc('GetStatus', {}),
      rpc('ListOperatorTokens', { page: { size: 1000 } }),
      rpc('ListSigningKeys', {}),
    ])
    return { peers: peers.peers ?? [], status, tokens: tokens.tokens ?? [], keys: keys.keys ?? [] }
  }, pollIntervalMs)
  $effect(poller.watch)
  const v = $derived(poller.value)
</script>

<header class="head">
  <h1 tabindex="-1">{t.control.title}</h1>
  <div class="actions">
    {#if v && v.peers.length > 1}<ActionButton action={transferLeader(v.peers)} done={poller.refresh} />{/if}
  </div>
</header>

{#if !v}
  {#if poller.error}<Notice kind="bad">{errorText(poller.error, t)}</Notice>{:else}<Progress label={t.loading} />{/if}
{:else}
  <PollError {poller} />
  <section class="card" aria-labelledby="peers">
    <h2 id="peers">{t.control.peers}</h2>
    <Scroll label={t.control.peers}>
      <table>
        <thead>
          <tr>
            <th scope="col">{t.control.node}</th>
            <th scope="col">{t.control.role}</th>
            <th scope="col">{t.control.health}</th>
            {#if cluster.hasMachines}<th scope="col">{t.control.raftId}</th>{/if}
            <th scope="col">{t.control.address}</th>
            <th scope="col">API</th>
          </tr>
        </thead>
        <tbody>
          {#each v.peers as p (p.id)}
            {const verdict = $derived(cluster.report.health?.verdicts?.find((o) => o.controlId === p.id))}
            <tr>
              <th scope="row">{nodeName(v.peers, p.id)}</th>
              <td>
                {#if p.health === 'silent'}
                  {t.none}
                {:else}
                  <Badge
                    text={p.leader ? t.control.leader : p.voter ? t.machine.voter : t.control.noVote}
                    tone={p.leader ? 'good' : 'plain'}
                  />
                {/if}
                {#if p.id === v.status.node}<span class="quiet">{t.control.serving}</span>{/if}
              </td>
              <td>
                {#if verdict?.state === 'degraded' && !isUnhealthy(p)}
                  <Badge {...healthBadge(verdict.state, verdict.cause, t)} />
                {:else if p.health}
                  <Badge
                    text={t.control.healths[p.health as keyof typeof t.control.healths] ?? p.health}
                    tone={isUnhealthy(p) ? 'bad' : 'plain'}
                  />
                  {#if p.health === 'silent' && Number(p.sinceUs ?? 0)}
                    <span class="quiet">{t.control.since(f.when(p.sinceUs))}</span>
                  {/if}
                {:else}{t.none}{/if}
              </td>
              {#if cluster.hasMachines}<td>{p.id}</td>{/if}
              <td>{p.address}</td>
              <td>{p.apiUrl}</td>
            </tr>
          {/each}
        </tbody>
      </table>
    </Scroll>
    {#if v.peers.some((p) => p.machine && !p.voter)}<p class="quiet">{t.control.automaticVoters}</p>{/if}
    <dl class="facts">
      <div>
        <dt>{t.control.applied}</dt>
        <dd>{f.count(v.status.appliedIndex)}</dd>
      </div>
      {#each Object.entries(v.status.published ?? {}) as [region, index] (region)}
        <div>
          <dt>{region}: {t.region.published}</dt>
          <dd>{f.count(index)}</dd>
        </div>
      {/each}
    </dl>
  </section>

  <section class="card" aria-labelledby="tokens">
    <h2 id="tokens">{t.control.tokens}</h2>
    <Scroll label={t.control.tokens}>
      <table>
        <thead>
          <tr>
            <th scope="col">{t.workspace.name}</th><th scope="col">{t.control.scopes}</th><th scope="col">
              {t.workspace.created}
            </th>
            <th scope="col">{t.control.ends}</th><th scope="col">{t.control.used}</th><th scope="col" class="number">
              <span class="unseen">{t.cell.actions}</span>
            </th>
          </tr>
        </thead>
        <tbody>
          {#each v.tokens as o (o.id)}
            <tr>
              <th scope="row" class="long">{o.name}</th>
              <td class="long">{t.rights(o.scopes)}</td>
              <td>{f.when(o.createdUs)}</td>
              <td>{f.when(o.endsUs, t.never)}</td>
              <td>{f.when(o.usedUs, t.none)}</td>
              <td class="number"><ActionButton action={revokeToken(o)} done={poller.refresh} /></td>
            </tr>
          {/each}
        </tbody>
      </table>
    </Scroll>
  </section>

  <section class="card" aria-labelledby="keys">
    <h2 id="keys">{t.control.keys}</h2>
    <Scroll label={t.control.keys}>
      <table>
        <thead>
          <tr>
            <th scope="col">{t.workspace.id}</th><th scope="col">{t.control.from}</th><th scope="col">
              {t.control.until}
            </th><th scope="col" class="number"><span class="unseen">{t.cell.actions}</span></th>
          </tr>
        </thead>
        <tbody>
          {#each v.keys as k (k.id)}
            <tr>
              <th scope="row" class="long">
                {k.id}
                {#if k.signs}<Badge text={t.control.signs} tone="good" />{/if}
              </th>
              <td>{f.when(k.notBeforeUs)}</td>
              <td>{f.when(k.notAfterUs)}</td>
              <td class="number"><ActionButton action={dropKey(k)} done={poller.refresh} /></td>
            </tr>
          {/each}
        </tbody>
      </table>
    </Scroll>
  </section>
{/if}
