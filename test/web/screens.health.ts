import type { ClusterEvent, GetHealthResponse, HealthVerdict, Workspace } from '../../web/src/console/api/types'

type Ago = (minutes: number) => string

const diskEvidence = [
  'edges waited for eu-2 during 74 % of the last 5 s',
  'its disk took up to 1.1 s to sync, instead of 3 ms',
]

/** Returns the mock control plane's health report for a cluster without problems. */
export function healthyReport(cells: { id?: string; region?: string }[]): GetHealthResponse {
  const regions = ['eu', 'us']
  return {
    cells: cells.map(({ id, region }, n) => ({
      id,
      region,
      health: 'healthy',
      freeBytes: String((412 - 70 * n) * 1e9),
    })),
    edges: regions.flatMap((region) =>
      [1, 2].map((n) => ({
        id: `${region}-edge-${n}`,
        region,
        url: `https://chat-${n}.${region}.example.net`,
        health: 'healthy',
      })),
    ),
    etcd: regions.map((region) => ({
      region,
      hasQuorum: true,
      members: [1, 2, 3].map((n) => ({ endpoint: `etcd-${n}.${region}.example.net:2379`, healthy: true })),
    })),
    verdicts: cells.map(({ id, region }) => ({ name: id, kind: 'cell', region, state: 'healthy', cell: id })),
  }
}

/** Returns the health report of a cluster in which eu-2 is evacuated, us-1 is degraded and eu-3 is down. */
export function incidentReport(healthy: GetHealthResponse, workspaces: Workspace[], ago: Ago): GetHealthResponse {
  const [locked, waiting, unserved] = workspaces
  const verdicts: HealthVerdict[] = [
    {
      name: 'eu-2',
      cell: 'eu-2',
      edge: 'eu-edge-2',
      state: 'degraded',
      cause: 'disk',
      evidence: diskEvidence,
      evacuation: {
        cause: 'disk',
        beganUs: ago(2),
        recurrences: 1,
        primaries: 1,
        blockers: [`workspace ${waiting?.slug} has no ready standby`],
      },
    },
    { name: 'eu-3', cell: 'eu-3', state: 'down', evidence: ['no control node has reached eu-3 for 3 min'] },
    {
      name: 'us-1',
      cell: 'us-1',
      state: 'degraded',
      cause: 'network',
      evidence: ['it loses 40 % of its incoming packets'],
      notEvacuated: 'eu-2 is being evacuated, and only one machine is evacuated at a time',
    },
  ]
  const edgeStates: Record<string, string> = { 'eu-edge-2': 'degraded', 'us-edge-2': 'down' }
  return {
    cells: healthy.cells?.map((c) =>
      c.id === 'eu-3' ? { id: c.id, health: 'unreachable', reason: 'it is not registered', unserved: 32 } : c,
    ),
    edges: healthy.edges?.map((e) => ({ ...e, health: edgeStates[e.id ?? ''] ?? e.health })),
    etcd: healthy.etcd?.map((e) => ({
      ...e,
      problems: ['1 of 3 members is unhealthy'],
      members: e.members?.map((m, n) => (n === 2 ? { ...m, healthy: false, error: 'connection refused' } : m)),
    })),
    verdicts: verdicts.map((v) => ({ ...v, kind: 'machine', sinceUs: ago(3) })),
    unserved: [unserved, ...workspaces.slice(4)].map((w) => ({
      id: w?.id,
      slug: w?.slug,
      reason: 'its cell is unreachable',
    })),
    unservedCount: 32,
    waiting: [{ id: waiting?.id, slug: waiting?.slug, waitUs: '1240000' }],
    locked: [locked?.id ?? ''],
    problems: [
      'machine eu-3 at 10.0.0.3:8410 is down; start it, or if it is lost, run: parley node remove eu-3',
      'unserved workspaces: 32',
      `workspace ${locked?.slug} is locked: it may have lost changes; run \`parley workspace review ${locked?.slug}\``,
    ],
  }
}

/** Returns the mock control plane's events, newest first. */
export function clusterEvents(workspaces: Workspace[], ago: Ago): ClusterEvent[] {
  const waits = workspaces
    .slice(0, 19)
    .map(({ id, slug }, n) => ({ id, slug, waitUs: String(2_440_000 - n * 120_000) }))
  const events: ClusterEvent[] = [
    { kind: 'pause', summary: 'ann paused evacuation: replacing a switch' },
    {
      kind: 'failover',
      target: 'eu-3',
      to: 'eu-1',
      summary: `${waits.length + 1} workspaces failed over from eu-3 to eu-1`,
      evidence: ['no control node has reached eu-3 for 2 s'],
      workspaces: [...waits, { id: 'W01M8J99999999999999999999' }],
      workspaceCount: waits.length + 1,
      longestWaitUs: '2440000',
    },
    { kind: 'return', target: 'eu-2', summary: 'eu-2 returned to service' },
    {
      kind: 'evacuation',
      target: 'eu-2',
      cause: 'disk',
      summary: 'eu-2 is being evacuated',
      evidence: diskEvidence,
      workspaces: waits.slice(1, 3).map(({ id, slug }) => ({ id, slug })),
      workspaceCount: 2,
    },
    {
      kind: 'verdict',
      target: 'eu-2',
      state: 'degraded',
      cause: 'disk',
      summary: 'eu-2 is degraded',
      evidence: diskEvidence,
    },
  ]
  return Array.from({ length: 25 }, (_, n) => ({
    ...events[n % events.length],
    id: String(9000 - n),
    atUs: ago(1 + n * 7),
  }))
}
