import type { Drain, ListNodesResponse, Node } from '../../web/src/console/api/types'

const machine = (name: string, n: number, more: Node): Node => ({
  name,
  region: name.split('-')[0],
  address: `10.0.0.${n}:8410`,
  hostname: `chat-${n}`,
  health: 'up',
  build: '1.4.0',
  ...more,
})

const noQuorum = 'the cluster would lose its quorum, so 4 workspaces, including team-1 would not fail over'

/** The mock control plane's machines and fault tolerance, by scenario. */
export const machineLists = {
  none: {
    faultTolerance: {
      summary: 'Only region us can be lost. Users may then wait for several seconds.',
      regions: [
        { name: 'eu', reasons: [noQuorum] },
        { name: 'us', canBeLost: true },
      ],
    },
  },
  one: {
    faultTolerance: {
      summary:
        'No machine can be lost without an outage: Parley runs on one machine. For automatic failover, restart it with `--advertise` and run three machines, of which one may be a witness: `parley node token`',
    },
  },
  two: {
    nodes: [machine('eu-1', 1, { standbys: 4 }), machine('eu-2', 2, { voter: true, leader: true, workspaces: 4 })],
    faultTolerance: {
      summary:
        'Only machine eu-1 can be lost. Users may then wait for several seconds. With two machines, failover is manual: if eu-2 is lost, run `parley node recover` on the other one.',
      machines: [
        { name: 'eu-1', canBeLost: true },
        { name: 'eu-2', reasons: [noQuorum] },
      ],
      regions: [{ name: 'eu', reasons: ['users could connect nowhere else'] }],
    },
  },
  zones: {
    nodes: [
      machine('eu-1', 1, { zone: 'eu-west-1a', voter: true, leader: true, workspaces: 3, standbys: 1 }),
      machine('eu-2', 2, { zone: 'eu-west-1a', voter: true, workspaces: 1 }),
      machine('eu-3', 3, { zone: 'eu-west-1b', voter: true, standbys: 3 }),
      machine('eu-4', 4, {}),
    ],
    faultTolerance: {
      summary: 'Any one machine can be lost. Only zone eu-west-1b can be lost. Users may then wait for several seconds.',
      machines: ['eu-1', 'eu-2', 'eu-3', 'eu-4'].map((name) => ({ name, canBeLost: true })),
      zones: [
        { name: 'eu-west-1a', region: 'eu', reasons: [noQuorum] },
        { name: 'eu-west-1b', region: 'eu', canBeLost: true },
      ],
      regions: [{ name: 'eu', reasons: ['users could connect nowhere else'] }],
      withoutZone: ['eu-4'],
    },
  },
  mixed: {
    nodes: [
      machine('eu-1', 1, { voter: true, workspaces: 3, standbys: 1, verdict: 'healthy' }),
      machine('eu-2', 2, { voter: true, leader: true, workspaces: 1, standbys: 3, verdict: 'healthy' }),
      machine('eu-3', 3, { health: 'down', drained: true }),
      machine('us-1', 4, { settingsError: 'backup_to: cannot write /backups' }),
      machine('us-2', 5, { voter: true, witness: true }),
    ],
    faultTolerance: {
      summary:
        'Not running: eu-3. Any one machine can be lost. Only region us can be lost. Users may then wait for several seconds.',
      machines: ['eu-1', 'eu-2', 'us-1', 'us-2'].map((name) => ({ name, canBeLost: true })),
      regions: [
        { name: 'eu', reasons: ['there is no ready standby elsewhere for 4 workspaces, including team-1'] },
        { name: 'us', canBeLost: true },
      ],
    },
  },
} satisfies Record<string, ListNodesResponse>

const began = { actor: 'ann', beganUs: '1767258000000000' }

/** The mock control plane's drains. */
export const drains: Drain[] = [
  { kind: 'cell', target: 'us-2', phase: 'returning', ...began, undoneUs: began.beganUs, workspaces: 8, primaries: 3 },
  {
    kind: 'machine',
    target: 'eu-3',
    phase: 'draining',
    stuck: true,
    ...began,
    workspaces: 6,
    primaries: 1,
    blockers: ['workspace team-1: the workspace is pinned'],
  },
  {
    kind: 'zone',
    target: 'a',
    region: 'eu',
    phase: 'drained',
    reason: 'packet loss',
    ...began,
    sockets: 12,
    warnings: ['eu-1 stays the leader, because no other healthy voter is in service'],
  },
]
