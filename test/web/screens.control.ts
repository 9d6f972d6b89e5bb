import type { Page } from 'playwright-core'
import type {
  AuditEntry,
  Cell,
  Convoy,
  Migration,
  Region,
  Sighting,
  Trend,
  Verdict,
  Workspace,
  WorkspaceBackup,
} from '../../web/src/console/api/types'
import { clusterEvents, healthyReport, incidentReport } from './screens.health'
import { drains, machineLists } from './screens.machines'

/** The scenario for the mock control plane. */
export interface Control {
  /** The operator is signed out. */
  readonly signedOut?: boolean
  /** No regions, cells or workspaces exist. */
  readonly empty?: boolean
  /** Region us and one control node are unreachable. */
  readonly outage?: boolean
  /** Machines are degraded or down, and workspaces are unserved, locked or slow. */
  readonly incident?: boolean
  /** Operators have drained a zone, a machine and a cell. */
  readonly drains?: boolean
  /** An operator has paused evacuation. */
  readonly paused?: boolean
  /** There is no leader, so nodes serve only stale reads. */
  readonly leaderless?: boolean
  /** After the first poll, the node that served the page stops responding, or all nodes do. */
  readonly lost?: 'own' | 'all'
  /** The cluster consists of the machines of `parley serve`. */
  readonly machines?: keyof typeof machineLists
  /** Uses names of the maximum length. */
  readonly long?: boolean
  /** The number of workspaces. */
  readonly workspaces?: number
  /** The scopes of the operator token. */
  readonly scopes?: readonly string[]
}

const long = 'customer-success-and-onboarding-of-accts'
const minute = 60_000
const us = (ms: number) => String(Math.round(ms * 1000))
const wave = (n: number, of: number) => Math.round(of * (0.6 + 0.3 * Math.sin(n / 9) + 0.1 * Math.sin(n * 1.7)))

/** Returns a scenario's fixtures in the control API's format. */
function fixtures(scenario: Control) {
  const now = Date.now()
  const ago = (minutes: number) => us(now - minutes * minute)
  const places = [
    ['eu', 'eu-1'],
    ['eu', 'eu-2'],
    ['eu', scenario.long ? long : 'eu-3'],
    ['us', 'us-1'],
    ['us', 'us-2'],
  ] as const
  const regions: Region[] = ['eu', 'us'].map((id) => ({
    id,
    etcdEndpoints: [1, 2, 3].map((n) => `etcd-${n}.${id}.example.net:2379`),
    version: '1',
  }))
  const sightings: Sighting[] = regions.map(({ id = '' }) => ({
    region: id,
    seenUs: scenario.outage && id === 'us' ? ago(7) : us(now + 3_600_000),
    edges: [1, 2].map((n) => ({ id: `${id}-edge-${n}`, url: `https://chat-${n}.${id}.example.net` })),
  }))
  const cells: Cell[] = places.map(([region, id], n) => ({
    id,
    region,
    state: n === 1 ? 'cordoned' : 'active',
    capacity: n === 4 ? {} : { workspaces: '2000', connections: '50000', postsPerS: 4000 },
    workspaces: n === 1 ? '11' : String(400 + 350 * n),
    version: '3',
    labels: { rack: 'b', disk: 'ssd' },
    protected: n === 0,
    standbys: String(120 * n),
    reservedConnections: String(3_000 * n),
    retainedCopies: String(n % 2),
    partners: [
      { cell: n === 3 ? 'eu-1' : 'us-1', standbysThere: '310', standbysHere: String(120 * n), lagUs: '84000' },
      { cell: n === 1 ? 'eu-1' : 'eu-2', standbysThere: '4', failingUs: '42000000' },
    ],
    ...(scenario.outage && region === 'us'
      ? {}
      : {
          load: { connections: String(9_000 + 8_500 * n), postsPerS: 310.4 + 900 * n, searchesPerS: 4.2 },
          usual: { connections: String(8_000 + 8_000 * n), postsPerS: 280 + 800 * n, searchesPerS: 3 },
          peak: { connections: String(15_000 + 8_000 * n), postsPerS: 700 + 800 * n, searchesPerS: 19 },
        }),
  }))
  const trends: Trend[] = cells.map((c, n) => ({
    cell: c.id,
    atUs: Array.from({ length: 60 }, (_, at) => ago(60 - at)),
    connections: Array.from({ length: 60 }, (_, at) => wave(at + n * 7, 12_000 + 9_000 * n)),
    postsPerS: Array.from({ length: 60 }, (_, at) => wave(at + n * 5, 500 + 900 * n)),
    searchesPerS: Array.from({ length: 60 }, () => 4),
  }))
  const names = [
    'Acme',
    'Globex',
    'Initech',
    'Umbrella',
    'Hooli',
    'Vandelay Industries',
    'مؤسسة الأفق',
    'Wayne & Söhne',
  ]
  const standby = { cell: 'us-1', region: 'us', status: 'degraded', notReadySinceUs: ago(4) }
  const standbys: Workspace[] = [
    {
      standbyPolicy: 'auto',
      standbyDefault: !!scenario.machines,
      standby: { cell: 'us-1', region: 'us', status: 'ready', seeded: true, lagUs: '84000' },
    },
    {
      standbyPolicy: 'us-1',
      standby: { ...standby, changesCopied: '81234', changesBehind: '40100', bytesCopied: '52000000' },
      timeline: '1',
      retainedCopies: [{ cell: 'eu-1', sinceUs: ago(5) }],
    },
    {
      standbyPolicy: 'auto',
      standby: { ...standby, seeded: true, lagUs: '240000000', error: 'cell eu-3 did not respond within 2 s' },
    },
    { standbyPolicy: 'none' },
    { standbyPolicy: 'auto', unplacedReason: 'no cell has capacity for the standby' },
  ]
  const backups: WorkspaceBackup[] = [
    { state: 'ok', lagUs: '31000000', newestPointUs: ago(1) },
    { state: 'pending' },
    { state: 'failing', lagUs: '1500000000', newestPointUs: ago(26), error: 'the bucket denied access' },
    { state: 'ok', newestPointUs: ago(300) },
    { state: 'off' },
  ]
  const workspaces: Workspace[] = Array.from({ length: scenario.workspaces ?? 8 }, (_, n) => {
    const name = names[n % names.length] ?? ''
    const [homeRegion, cell] = places[n % places.length] ?? places[0]
    return {
      id: `W01M8J${String(n).padStart(20, '0')}`,
      slug: n === 0 && scenario.long ? long : n < names.length ? `team-${n + 1}` : `team-${n + 1}-${homeRegion}`,
      name:
        n === 0 && scenario.long
          ? `${long.replaceAll('-', ' ')} in northern Europe and beyond`
          : n < names.length
            ? name
            : `${name} ${n + 1}`,
      homeRegion,
      cell,
      state: n === 3 ? 'creating' : 'active',
      epoch: String(1 + (n % 3)),
      version: '2',
      createdUs: ago(60 * 24 * (n + 1)),
      connections: String((n * 37) % 900),
      weight: n === 0 ? 4 : 1,
      maxPostsPerS: n === 0 ? 200 : undefined,
      ...standbys[n % standbys.length],
    }
  })
  const move = (number: number, more: Migration): Migration => {
    const of = workspaces[number % Math.max(1, workspaces.length)]
    return {
      number: String(number),
      workspace: of?.id,
      slug: of?.slug,
      from: 'eu-2',
      to: 'eu-1',
      phase: 'copying',
      actor: 'ann',
      begunUs: ago(3),
      changes: '81234',
      bytes: '52000000',
      behind: '12011',
      passes: 2,
      ...more,
    }
  }
  const moves: Migration[] = [
    move(1, {}),
    move(2, { phase: 'switching', behind: '3', switchedUs: ago(0) }),
    move(0, { trouble: 'cell eu-1: less than 5% of disk space is free; copying is paused until space is freed' }),
    move(4, { paused: true, maxBytesPerS: '5000000' }),
    move(5, { phase: 'moved', pauseUs: '180000', canFinalize: true, canMoveBack: true }),
    move(6, { phase: 'stayed', why: 'the estimated write pause of 4 s exceeds the limit of 2 s', endedUs: ago(50) }),
  ]
  const convoys: Convoy[] = [
    { id: 'D1', cell: 'eu-2', actor: 'ann', begunUs: ago(9), workspaces: 42, moved: 31, atOnce: 2 },
    {
      id: 'D0',
      region: 'us',
      actor: 'bob',
      begunUs: ago(300),
      endedUs: ago(200),
      workspaces: 5,
      moved: 3,
      halted: 'cell us-2 is at capacity',
    },
  ]
  const verdicts: Verdict[] = cells.map((c, n) => ({
    cell: c.id,
    allowed: c.region === 'eu' && n !== 1,
    chosen: n === 0,
    score: 0.9 - n / 5,
    reasons:
      c.region === 'us'
        ? ['data residency does not allow region us']
        : n === 1
          ? ['cell is cordoned']
          : ['45% full', 'in the home region'],
  }))
  const audit: AuditEntry[] = Array.from({ length: 50 }, (_, n) => ({
    id: `A${n}`,
    index: String(9000 - n),
    atUs: ago(n * 17),
    actor: n % 3 ? 'ann' : scenario.long ? long : 'bootstrap',
    from: n % 4 ? '192.0.2.17' : '2001:db8:85a3::8a2e:370:7334',
    action: ['workspace.create', 'workspace.move', 'cell.cordon', 'console.sign_in'][n % 4],
    object: workspaces[n % Math.max(1, workspaces.length)]?.id,
  }))
  return { now, ago, regions, sightings, cells, trends, workspaces, moves, convoys, verdicts, audit, backups }
}

type Body = {
  page?: { size?: number; token?: string }
  search?: string
  cell?: string
  homeRegion?: string
  workspace?: string
  force?: boolean
  target?: string
  kind?: string
}

/** Returns the mock response to an RPC. */
function respond(scenario: Control, nodes: readonly string[], call: string, body: Body): unknown {
  const all = fixtures(scenario)
  const some = <T>(list: T[]) => (scenario.empty ? [] : list)
  const operator = { name: scenario.long ? long : 'ann', scopes: scenario.scopes ?? ['all'] }
  switch (call) {
    case 'GetSession':
    case 'LookAtLink':
    case 'SignIn':
      return { operator, expiresUs: us(all.now + 7 * 60 * minute) }
    case 'CreateKey':
      return { key: 'made-up', expiresUs: us(all.now + 10 * minute) }
    case 'ListRegions':
      return { regions: some(all.regions) }
    case 'ListCells':
      return { cells: some(all.cells) }
    case 'ListSightings':
      return { sightings: some(all.sightings) }
    case 'ListTrends':
      return { trends: some(all.trends) }
    case 'GetCellUsage':
      if (scenario.outage) return {}
      return {
        reportedUs: us(all.now - 1400),
        ageUs: '1400000',
        cores: 8,
        total: {
          cost: 6.4,
          costByClass: { search: 5.2, read: 1.2 },
          requestsPerS: 2410,
          bytesPerS: 9e6,
          shedPerS: 38,
          limitedPerS: 12.3,
          throttled: 0.93,
        },
        workspaces: [
          {
            cost: 5.2,
            costByClass: { search: 5.1, read: 0.1 },
            requestsPerS: 310,
            bytesPerS: 2.1e6,
            shedPerS: 38,
            throttled: 0.93,
          },
          {
            cost: 0.64,
            costByClass: { post: 0.5, read: 0.14 },
            requestsPerS: 1290.4,
            bytesPerS: 740e3,
            limitedPerS: 12.3,
          },
          { cost: 0.08, costByClass: { bulk: 0.08 }, requestsPerS: 21, bytesPerS: 5.5e6 },
        ].map((usage, n) => ({
          workspace: all.workspaces[n]?.id,
          slug: all.workspaces[n]?.slug,
          weight: 1 + n,
          usage,
        })),
      }
    case 'ListMigrations':
      return { migrations: some(all.moves).filter((m) => !body.workspace || m.workspace === body.workspace) }
    case 'ListDrains':
      return { drains: scenario.drains ? drains : [] }
    case 'ListConvoys':
      return { convoys: some(all.convoys) }
    case 'GetPlacementPolicy':
      return {
        policy: {
          automatic: true,
          paused: scenario.empty ? 'an upgrade has not finished' : '',
          movesPerHour: 10,
          headroom: 0.2,
          pauseMaxUs: '2000000',
          windows: ['22:00-06:00', 'Sat,Sun 00:00-24:00'],
        },
      }
    case 'GetStatus':
      return {
        node: 'control-1',
        leader: scenario.leaderless ? '' : 'control-2',
        appliedIndex: '9001',
        published: { eu: '9001', us: scenario.outage ? '8700' : '9001' },
      }
    case 'ListPeers':
      return {
        peers: [1, 2, 3].map((n) => ({
          id: `control-${n}`,
          address: `control-${n}.example.net:7400`,
          apiUrl: nodes[(n - 1) % nodes.length],
          leader: !scenario.leaderless && n === 2,
          machine: scenario.machines && `eu-${n}`,
          voter: scenario.machines !== 'two' || n === 2,
          health: scenario.outage && n === 3 ? 'silent' : scenario.leaderless ? 'apart' : 'well',
          sinceUs: all.ago(scenario.outage && n === 3 ? 12 : 60 * 24 * 3),
          appliedIndex: scenario.outage && n === 3 ? '0' : '9001',
        })),
      }
    case 'ListWorkspaces': {
      const found = some(all.workspaces).filter(
        (w) =>
          (!body.cell || w.cell === body.cell) &&
          (!body.homeRegion || w.homeRegion === body.homeRegion) &&
          `${w.name} ${w.slug} ${w.id}`.toLowerCase().includes((body.search ?? '').toLowerCase()),
      )
      const from = Number(body.page?.token || 0)
      const to = from + (body.page?.size ?? 100)
      return { workspaces: found.slice(from, to), nextPageToken: to < found.length ? String(to) : '' }
    }
    case 'ExplainPlacement':
      return { workspace: all.workspaces.find((w) => w.id === body.workspace), verdicts: all.verdicts }
    case 'ListNodes':
      return machineLists[scenario.machines ?? 'none']
    case 'GetHealth':
      if (scenario.empty) return {}
      return {
        ...machineLists[scenario.machines ?? 'none'],
        ...healthyReport(all.cells),
        ...(scenario.incident && incidentReport(healthyReport(all.cells), all.workspaces, all.ago)),
        evacuationPause: scenario.paused
          ? { actor: 'ann', reason: 'replacing a switch', sinceUs: all.ago(1) }
          : undefined,
        protection: {
          ready: 4210,
          notReady: 3,
          withoutStandby: 37,
          unprotected: ['degraded', 'joining', 'unplaced', 'none', 'none', 'none'].map((status, n) => ({
            id: all.workspaces[n]?.id,
            slug: all.workspaces[n]?.slug,
            status,
            seeding: status === 'degraded',
          })),
        },
        warnings: ['losing region eu would lose the quorum of the control plane (2 of 3 voters)'],
      }
    case 'ListEvents': {
      const found = some(clusterEvents(all.workspaces, all.ago)).filter(
        (e) =>
          (!body.kind || e.kind === body.kind) &&
          (!body.target || e.target === body.target) &&
          (!body.workspace || e.workspaces?.some((w) => w.id === body.workspace || w.slug === body.workspace)),
      )
      const size = body.page?.size ?? 100
      return { events: found.slice(0, size), nextPageToken: size < found.length ? String(size) : '' }
    }
    case 'SetEvacuationPause':
      return { returned: scenario.incident ? ['eu-2'] : [] }
    case 'GetBackupStatus':
      if (scenario.machines === 'one') return { cells: all.cells.map((c) => ({ cell: c.id, state: 'off' })) }
      return {
        cells: some(all.cells).map((c, n) => ({
          ...all.backups[scenario.incident ? n : 0],
          cell: c.id,
          destination: 's3://backups/parley',
        })),
        workspaces: some(all.workspaces)
          .map((w, n) => ({ ...all.backups[n % all.backups.length], workspace: w.id }))
          .filter((b) => !body.workspace || b.workspace === body.workspace),
      }
    case 'UpdateWorkspace':
      return { workspace: { standby: { cell: 'eu-1' } }, standbyVerdicts: all.verdicts }
    case 'Failover':
      return {
        promoted: [
          { workspace: 'W1', slug: 'team-3', from: 'eu-3', to: 'us-1', forced: body.force, lossFromUs: all.ago(4) },
        ],
        promotedCount: 1,
        ...(body.cell && { skipped: [{ slug: 'team-4', reason: 'it has no standby' }], skippedCount: 1 }),
      }
    case 'PlanRebalance':
      return {
        id: 'P1',
        cells: some(all.cells).map((c, n) => ({ cell: c.id, before: 0.5 + n / 3, after: 1 })),
        moves: [{ workspace: 'W2', slug: 'team-3', from: 'eu-3', to: 'eu-1', why: 'eu-3 has the highest load' }],
        standbyMoves: [{ workspace: 'W3', slug: 'team-4', from: 'eu-3', to: 'eu-2', why: 'eu-3 has the most posts' }],
        skipped: [
          {
            workspace: 'W1',
            slug: 'team-1',
            cell: 'eu-3',
            why: 'throttled for 28 of the last 30 s; it is pinned to eu-3',
          },
        ],
      }
    case 'MoveWorkspace':
      return {
        migration: { slug: 'team-1', from: 'eu-1', to: 'eu-2' },
        lostProtections: ['backups: cell eu-2 makes no continuous backups', 'mail: cell eu-2 sends no digests'],
      }
    case 'StartConvoy':
      return {
        convoy: { workspaces: 30 },
        migrations: all.workspaces
          .slice(0, 30)
          .map((w) => ({ workspace: w.id, slug: w.slug, from: 'eu-1', to: 'eu-3' })),
      }
    case 'ListOperatorTokens':
      return {
        tokens: [
          { id: 'O1', name: 'bootstrap', scopes: ['all'], createdUs: all.ago(60 * 24 * 90), usedUs: all.ago(3) },
          {
            id: 'O2',
            name: scenario.long ? long : 'terraform',
            scopes: ['read', 'place', 'move'],
            createdUs: all.ago(60 * 24 * 9),
            endsUs: us(all.now + 30 * 24 * 60 * minute),
          },
        ],
      }
    case 'ListSigningKeys':
      return {
        keys: [0, 1].map((n) => ({
          id: `K01M8JTD9V3Q5W7X1Y2Z4A6B8C${n}`,
          signs: n === 0,
          notBeforeUs: all.ago(60 * 24 * 30 * (n + 1)),
          notAfterUs: us(all.now + 60 * 24 * 30 * minute),
        })),
      }
    case 'ListAudit':
      return {
        entries: some(all.audit).filter((e) => (e.object ?? '').includes(body.search ?? '')),
        nextPageToken: scenario.empty ? '' : '50',
      }
    default:
      return {}
  }
}

/** Routes a console page's API requests to a mock control plane with nodes at the origins `own` and `other`. */
export async function mockControlPlane(page: Page, scenario: Control, own: string, other: string): Promise<void> {
  let polls = 0
  await page.route('**/parley.control.v1.*/*', async (route) => {
    const request = route.request()
    const call = request.url().split('/').pop() ?? ''
    const isOwn = request.url().startsWith(own)
    const headers = { 'Access-Control-Allow-Origin': own, 'Access-Control-Expose-Headers': 'Parley-Kind' }
    const refuse = (status: number, kind: string, message: string) =>
      route.fulfill({ status, headers: { ...headers, 'Parley-Kind': kind }, json: { message } })
    if (call === 'ListRegions') polls++
    if (scenario.lost && polls > 1 && (isOwn || scenario.lost === 'all')) return route.abort()
    if (scenario.signedOut && call === 'GetSession') return refuse(401, 'unauthentic', 'not signed in')
    const isStaleRead = !!request.headers()['parley-consistency'] && call !== 'GetHealth'
    if (scenario.leaderless && !isStaleRead && !['GetStatus', 'ListPeers'].includes(call))
      return refuse(503, 'unavailable', 'the control plane has no leader; try again')
    const body = (request.postDataJSON() ?? {}) as Body
    const json = call === 'GetStatus' && !isOwn ? { node: 'control-2' } : respond(scenario, [own, other], call, body)
    return route.fulfill({ headers, json })
  })
}
