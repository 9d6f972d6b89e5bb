<script lang="ts">
  import Notice from '../../ui/Notice.svelte'
  import Progress from '../../ui/Progress.svelte'
  import {
    deleteWorkspace,
    limitWorkspace,
    moveWorkspace,
    protectWorkspace,
    updateWorkspace,
  } from '../actions/workspaces'
  import type { Migration, Verdict, Workspace } from '../api/types'
  import { errorText } from '../model/errors'
  import type { Fleet } from '../model/fleet.svelte'
  import { Poller } from '../model/poller.svelte'
  import { i18n } from '../strings/i18n.svelte'
  import Badge from '../parts/Badge.svelte'
  import Actions from '../parts/Actions.svelte'
  import EventList from '../parts/EventList.svelte'
  import Impairments from '../parts/Impairments.svelte'
  import Move from '../parts/Move.svelte'
  import PollError from '../parts/PollError.svelte'
  import Standby from '../parts/Standby.svelte'
  import Verdicts from '../parts/Verdicts.svelte'
  import WorkspaceState from '../parts/WorkspaceState.svelte'

  /** The workspace details page: settings, standby, placement, events and move history. */
  let { f: all, id }: { f: Fleet; id: string } = $props()
  const { t, f } = $derived(i18n)
  const pollIntervalMs = 3000
  const eventsShown = 5

  const poller = $derived.by(() => {
    const workspace = id
    return new Poller<{ info: Workspace; verdicts: Verdict[]; moves: Migration[] }>(async (rpc) => {
      const [placement, moves] = await Promise.all([
        rpc('ExplainPlacement', { workspace }),
        rpc('ListMigrations', { workspace, page: { size: 20 } }),
      ])
      return { info: placement.workspace ?? {}, verdicts: placement.verdicts ?? [], moves: moves.migrations ?? [] }
    }, pollIntervalMs)
  })
  $effect(() => poller.watch())
  const w = $derived(poller.value?.info)
  const cells = $derived(all.cells.map((c) => ({ region: c.region ?? '', cell: c.id ?? '' })))
</script>

{#if w && poller.error?.kind === 'not_found'}
  <h1 tabindex="-1">{w.name || w.slug}</h1>
  <Notice kind="warn">{t.workspace.deleted} <a href="/workspaces">{t.workspace.viewAll}</a></Notice>
{:else if poller.error && !w}
  <h1 tabindex="-1">{t.workspace.title}</h1>
  <Notice kind="bad">{errorText(poller.error, t)}</Notice>
{:else if !w || !poller.value}
  <Progress label={t.loading} />
{:else}
  <header class="head">
    <h1 tabindex="-1">{w.name || w.slug}</h1>
    <WorkspaceState {w} />
    {#if w.protected}<Badge text={t.cell.protected} />{/if}
    <div class="actions">
      <Actions
        main
        of={w.slug ?? ''}
        actions={[
          moveWorkspace(w, cells),
          updateWorkspace(w),
          limitWorkspace(w),
          protectWorkspace(w),
          deleteWorkspace(w),
        ]}
        done={poller.refresh}
      />
    </div>
  </header>

  <PollError {poller} />
  <Impairments {w} />

  <section class="card">
    <dl class="facts">
      <div>
        <dt>{t.workspace.cell}</dt>
        <dd><a href="/cells/{w.cell}">{w.cell}</a></dd>
      </div>
      <div>
        <dt>{t.workspace.region}</dt>
        <dd>{w.homeRegion}</dd>
      </div>
      <div>
        <dt>{t.workspace.slug}</dt>
        <dd>{w.slug}</dd>
      </div>
      <div>
        <dt>{t.workspace.id}</dt>
        <dd class="long">{w.id}</dd>
      </div>
      <div>
        <dt>{t.workspace.created}</dt>
        <dd>{f.when(w.createdUs)}</dd>
      </div>
      <div>
        <dt>{t.workspace.epoch}</dt>
        <dd>{f.count(Number(w.epoch ?? 1) - 1)}</dd>
      </div>
      <div>
        <dt>{t.workspace.residency}</dt>
        <dd>{(w.residency ?? []).join(', ') || t.workspace.anyRegion}</dd>
      </div>
      <div>
        <dt>{t.workspace.weight}</dt>
        <dd>{f.count(w.weight ?? 1)}</dd>
      </div>
      <div>
        <dt>{t.fields.maxPosts}</dt>
        <dd>{w.maxPostsPerS ? f.setting.decimal(w.maxPostsPerS) : t.noLimit}</dd>
      </div>
      <div>
        <dt>{t.fields.maxRequests}</dt>
        <dd>{w.maxRequestsPerS ? f.setting.decimal(w.maxRequestsPerS) : t.noLimit}</dd>
      </div>
      {#if w.pin}<div>
          <dt>{t.workspace.pin}</dt>
          <dd>{w.pin}</dd>
        </div>{/if}
      {#if w.antiAffinity}<div>
          <dt>{t.workspace.group}</dt>
          <dd>{w.antiAffinity}</dd>
        </div>{/if}
    </dl>
  </section>

  <Standby {w} {cells} done={poller.refresh} />

  <section class="card" aria-labelledby="why">
    <h2 id="why">{t.workspace.why}</h2>
    <Verdicts verdicts={poller.value.verdicts} currentCell={w.cell} />
  </section>

  <section aria-labelledby="events">
    <h2 id="events">{t.nav.events}</h2>
    <EventList workspace={id} pageSize={eventsShown}>
      {#snippet empty()}<p class="quiet">{t.workspace.noEvents}</p>{/snippet}
    </EventList>
  </section>

  <section aria-labelledby="moves">
    <h2 id="moves">{t.workspace.moves}</h2>
    {#each poller.value.moves as move (move.number)}<Move {move} named={false} />{:else}<p class="quiet">
        {t.workspace.noMoves}
      </p>{/each}
  </section>
{/if}
