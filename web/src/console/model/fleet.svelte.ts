import { all, client } from '../api/client'
import type { Cell, Convoy, Migration, Peer, PlacementPolicy, Region, Sighting, Trend } from '../api/types'
import { Live } from './live.svelte'
import { isOver } from './moves'

const lookMs = 3000
const trendMs = 30_000

export interface Fleet {
  regions: Region[]
  cells: Cell[]
  sightings: Sighting[]
  moves: Migration[]
  convoys: Convoy[]
  policy: PlacementPolicy
  peers: Peer[]
  /** The node that responded, and the current leader. */
  node: string
  leader: string
}

/** The polled state that all pages share: topology, region status and moves. */
export const fleet = new Live<Fleet>(async (ask) => {
  const size = { size: 1000 }
  const [regions, cells, sightings, moves, convoys, policy, status, peers] = await Promise.all([
    all(async (token) => {
      const r = await ask('ListRegions', { page: { ...size, token } })
      return [r.regions, r.nextPageToken]
    }),
    all(async (token) => {
      const r = await ask('ListCells', { page: { ...size, token } })
      return [r.cells, r.nextPageToken]
    }),
    ask('ListSightings', {}),
    ask('ListMigrations', { page: { size: 100 } }),
    ask('ListConvoys', {}),
    ask('GetPlacementPolicy', {}),
    ask('GetStatus', {}),
    ask('ListPeers', {}),
  ])
  client.know((peers.peers ?? []).map((p) => p.apiUrl ?? '').filter(Boolean))
  return {
    regions,
    cells,
    sightings: sightings.sightings ?? [],
    moves: moves.migrations ?? [],
    convoys: convoys.convoys ?? [],
    policy: policy.policy ?? {},
    peers: peers.peers ?? [],
    node: status.node ?? '',
    leader: status.leader ?? '',
  }
}, lookMs)

export const trends = new Live<Record<string, Trend>>(async (ask) => {
  const r = await ask('ListTrends', {})
  return Object.fromEntries((r.trends ?? []).map((t) => [t.cell ?? '', t]))
}, trendMs)

/** A region counts as unreachable if the leader has not reached it for this long. */
const unseenMs = 10_000

export const isSeen = (s: Sighting | undefined, now = Date.now()) => now - Number(s?.seenUs ?? 0) / 1000 < unseenMs

/** A condition that needs an operator's attention, with a link to the relevant page. */
export interface Alert {
  kind: 'unseen' | 'node' | 'silent' | 'trouble' | 'halted' | 'drained'
  of: string
  count: number
  to: string
}

export function alertsOf(f: Fleet, now = Date.now()): Alert[] {
  const out: Alert[] = []
  const unseen = f.sightings.filter((s) => !isSeen(s, now)).map((s) => s.region ?? '')
  for (const region of unseen) out.push({ kind: 'unseen', of: region, count: 1, to: '' })
  const ill = f.peers.filter(isIll).map((p) => p.id ?? '')
  if (ill.length) out.push({ kind: 'node', of: ill.join(', '), count: ill.length, to: '/control' })
  const silent = f.cells.filter((c) => !c.load && !unseen.includes(c.region ?? '')).map((c) => c.id ?? '')
  if (silent.length)
    out.push({ kind: 'silent', of: silent.join(', '), count: silent.length, to: `/cells/${silent[0]}` })
  const stuck = f.moves.filter((m) => !isOver(m) && m.trouble && !m.paused)
  if (stuck.length) out.push({ kind: 'trouble', of: '', count: stuck.length, to: '/moves' })
  if (f.policy.halted) out.push({ kind: 'halted', of: f.policy.halted, count: 1, to: '/moves' })
  for (const c of f.cells) {
    const left = Number(c.workspaces ?? 0)
    if (c.state === 'cordoned' && left > 0 && !drainOf(f, c))
      out.push({ kind: 'drained', of: c.id ?? '', count: left, to: `/cells/${c.id}` })
  }
  return out
}

/** Reports whether a node is unhealthy. Older versions do not report health and count as healthy. */
export const isIll = (p: Peer) => !!p.health && p.health !== 'well'

/** Returns the active drain of a cell or its region, if any. */
export const drainOf = (f: Fleet, c: Cell) =>
  f.convoys.find((v) => !Number(v.endedUs ?? 0) && (v.cell === c.id || (!!v.region && v.region === c.region)))
