import type { GetHealthResponse, ListDrainsResponse, ListNodesResponse } from '../api/types'
import { i18n } from '../strings/i18n.svelte'
import { errorText } from './errors'
import { fleet } from './fleet.svelte'
import { Poller } from './poller.svelte'
import { cellBackups } from './protection.svelte'
import type { Report } from './report'

const healthIntervalMs = 10_000
const machinesIntervalMs = 3000

/** The leader queries every cell for this report, so only `Cluster.watch` polls it. */
export const health = new Poller<GetHealthResponse>((rpc) => rpc('GetHealth', {}), healthIntervalMs)

/** The machines of a `parley serve` cluster. Unlike the health report, they are known without a leader. */
export const machines = new Poller<ListNodesResponse>((rpc) => rpc('ListNodes', {}), machinesIntervalMs)

export const drains = new Poller<ListDrainsResponse>((rpc) => rpc('ListDrains', {}), machinesIntervalMs)

function whyMissing(): Report['missing'] {
  if (fleet.error?.kind === 'unreachable') return { reason: 'unreachable' }
  if (fleet.stale) return { reason: 'noLeader' }
  return health.error && { reason: 'failed', error: errorText(health.error, i18n.t) }
}

/** The cluster's health, which all pages share. */
class Cluster {
  readonly hasMachines = $derived(!!fleet.value?.peers.some((p) => p.machine))

  /** Omits every source whose last poll failed, because an old report would show an outage as healthy. */
  readonly report: Report = $derived.by(() => {
    const missing = whyMissing()
    return {
      health: missing ? undefined : health.value,
      missing,
      peers: fleet.value?.peers ?? [],
      cells: fleet.value?.cells ?? [],
      machines: machines.error ? [] : (machines.value?.nodes ?? []),
      backups: missing || cellBackups.error ? [] : Object.values(cellBackups.value ?? {}),
    }
  })

  #needsMachines = $derived(this.hasMachines && !!this.report.missing)

  /** Changes when a failure or a recovery is likely to have changed the health report. */
  #topology = $derived(
    fleet.value &&
      JSON.stringify([
        fleet.stale,
        !fleet.error,
        fleet.value.leader,
        fleet.value.peers.map((p) => p.health),
        fleet.value.cells.map((c) => !c.load),
      ]),
  )

  /** Polls the report until the calling effect ends. */
  watch = () => {
    $effect(health.watch)
    $effect(cellBackups.watch)
    $effect(() => (this.#needsMachines ? machines.watch() : undefined))
    let previous: string | undefined
    $effect(() => {
      if (previous && previous !== this.#topology) void health.refresh()
      previous = this.#topology
    })
  }
}

export const cluster = new Cluster()
