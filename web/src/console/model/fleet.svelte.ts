import { listAll, client } from '../api/client'
import type { Cell, Convoy, Migration, Peer, PlacementPolicy, Region, Sighting, Trend } from '../api/types'
import { Poller } from './poller.svelte'
import { errorOf, hasEnded } from './moves'

const pollIntervalMs = 3000
const trendIntervalMs = 30_000

export interface Fleet {
  regions: Region[]
  cells: Cell[]
  regionStatuses: Sighting[]
  moves: Migration[]
  batches: Convoy[]
  policy: PlacementPolicy
  peers: Peer[]
  /** The name of the node that responded, and the ID of the current leader. */
  node: string
  leader: string
  /** The node that served the page is not the one that answered. */
  failedOver: boolean
}

/** Returns the name of a control node: that of its machine, which all other pages show, or else its ID. */
export const nodeName = (peers: Peer[], id = '') => peers.find((p) => p.id === id)?.machine || id

/** The ID of the node that served the page. */
let ownNode: string | undefined

/** The polled state that all pages share: topology, region status and moves. */
export const fleet = new Poller<Fleet>(async (rpc) => {
  const size = { size: 1000 }
  const [regions, cells, regionStatuses, moves, batches, policy, status, peers] = await Promise.all([
    listAll(async (token) => {
      const r = await rpc('ListRegions', { page: { ...size, token } })
      return [r.regions, r.nextPageToken]
    }),
    listAll(async (token) => {
      const r = await rpc('ListCells', { page: { ...size, token } })
      return [r.cells, r.nextPageToken]
    }),
    rpc('ListSightings', {}),
    rpc('ListMigrations', { page: { size: 100 } }),
    rpc('ListConvoys', {}),
    rpc('GetPlacementPolicy', {}),
    rpc('GetStatus', {}),
    rpc('ListPeers', {}),
  ])
  // The page may have come from another address of its node, such as a loopback port.
  ownNode ??= status.node
  void client.failBack(!status.leader)
  const others = (peers.peers ?? []).filter((p) => p.id !== ownNode)
  client.setNodes(others.map((p) => p.apiUrl ?? '').filter(Boolean))
  return {
    regions,
    cells,
    regionStatuses: regionStatuses.sightings ?? [],
    moves: moves.migrations ?? [],
    batches: batches.convoys ?? [],
    policy: policy.policy ?? {},
    peers: peers.peers ?? [],
    node: nodeName(peers.peers ?? [], status.node),
    leader: status.leader ?? '',
    failedOver: client.failoverNode !== '',
  }
}, pollIntervalMs)

export const trends = new Poller<Record<string, Trend>>(async (rpc) => {
  const r = await rpc('ListTrends', {})
  return Object.fromEntries((r.trends ?? []).map((t) => [t.cell ?? '', t]))
}, trendIntervalMs)

/** A region counts as unreachable if the leader has not reached it for this long. */
const unreachableAfterMs = 10_000

export const isReachable = (s: Sighting | undefined, now = Date.now()) =>
  now - Number(s?.seenUs ?? 0) / 1000 < unreachableAfterMs

/** A condition that the health report does not cover, with a link to the relevant page. */
export interface Alert {
  kind: 'unseen' | 'trouble'
  subject: string
  count: number
  to: string
}

export function alertsOf(f: Fleet, now = Date.now()): Alert[] {
  const out: Alert[] = []
  const unreachable = f.regionStatuses.filter((s) => !isReachable(s, now)).map((s) => s.region ?? '')
  for (const region of unreachable) out.push({ kind: 'unseen', subject: region, count: 1, to: '' })
  const stuck = f.moves.filter((m) => !hasEnded(m) && errorOf(m) && !m.paused)
  if (stuck.length) out.push({ kind: 'trouble', subject: '', count: stuck.length, to: '/moves' })
  return out
}

/** Reports whether a node is unhealthy. A node whose health is unknown counts as healthy. */
export const isUnhealthy = (p: Peer) => !!p.health && p.health !== 'well'

/** Returns the active drain of a cell or its region, if any. */
export const drainOf = (f: Fleet, c: Cell) =>
  f.batches.find((v) => !Number(v.endedUs ?? 0) && (v.cell === c.id || (!!v.region && v.region === c.region)))
