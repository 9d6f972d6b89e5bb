<script lang="ts">
  import { untrack } from 'svelte'
  import Button from '../../../ui/Button.svelte'
  import Progress from '../../../ui/Progress.svelte'
  import { toast } from '../../../ui/toasts.svelte'
  import type { Problem, Workspace } from '../../model/types'
  import { getNavigation } from '../../navigation.svelte'
  import Loaded from '../Loaded.svelte'
  import { loaded } from '../resource.svelte'
  import Section from '../Section.svelte'
  import { getStatus, startSync, type Run, type SyncRequest } from './api'
  import LdapRun from './LdapRun.svelte'
  import { d } from './strings'

  /** Starts synchronizations and dry runs, and shows their results. */
  let { workspace, enabled, onfinish }: { workspace: Workspace; enabled: boolean; onfinish: () => void } = $props()
  const nav = getNavigation()

  const pendingPollMs = 1_000
  const idlePollMs = 30_000
  const status = loaded(() => getStatus(workspace))
  const pending = $derived(status.value?.pending)
  const { owner } = $derived(workspace.me)

  $effect(() => {
    if (status.loading) return
    const timer = setTimeout(status.load, pending && !status.problem ? pendingPollMs : idlePollMs)
    return () => clearTimeout(timer)
  })

  const finished = $derived(`${status.value?.last_run?.finished_ts} ${status.value?.last_dry_run?.finished_ts}`)
  $effect(() => {
    if (finished) untrack(onfinish)
  })

  const start = (request: SyncRequest) => startSync(workspace, request).then(status.load)
  const report = (err: Problem) => toast(err.message, { bad: true })

  function confirm({ confirmation, users_deactivated: n }: Run) {
    const run = () => start({ confirm: confirmation })
    nav.confirm({ title: d.deactivate(n), text: d.confirmDeactivate, action: d.deactivate(n), run })
  }
</script>

<Section title={d.sync}>
  {#snippet actions()}
    {#if owner}
      <Button disabled={pending} onclick={() => start({ dry_run: true }).catch(report)}>{d.dryRun}</Button>
      <Button disabled={pending || !enabled} onclick={() => start({}).catch(report)}>{d.syncNow}</Button>
    {/if}
  {/snippet}
  <Loaded resource={status}>
    {#snippet children({ last_run: run, last_dry_run: dryRun })}
      {#if pending}<Progress label={d.running} />{/if}
      {#if dryRun && (!run || Date.parse(dryRun.finished_ts) > Date.parse(run.finished_ts))}
        <LdapRun run={dryRun} dry />
      {/if}
      {#if run}
        <LdapRun {run} onconfirm={owner && enabled && !pending ? confirm : undefined} />
      {:else if !dryRun && !pending}
        <p>{d.neverRun}</p>
      {/if}
    {/snippet}
  </Loaded>
</Section>
