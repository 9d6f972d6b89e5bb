import type { Page } from 'playwright-core'
import type { Screen } from './screens'

const press = (name: string | RegExp) => (page: Page) => page.getByRole('button', { name }).first().click()
const heading = (name: string | RegExp) => (page: Page) => page.getByRole('heading', { name }).first().waitFor()

/** Selects an action from a menu and waits for the dialog's preview. */
const change = (of: RegExp, entry: string, says: string | RegExp) => async (page: Page) => {
  await press(of)(page)
  await page.getByRole('menuitem', { name: entry }).click()
  await page.getByRole('dialog').getByText(says).first().waitFor()
}

const acme = '/workspaces/W01M8J00000000000000000000'
const seeding = '/workspaces/W01M8J00000000000000000001'
const degraded = '/workspaces/W01M8J00000000000000000002'

/** Presses an action's button and waits for the dialog's preview. */
const preview = (name: string) => async (page: Page) => {
  await press(name)(page)
  await page.getByRole('dialog').getByText('Preview of changes').waitFor()
}

/** Every screen of the console. */
export const consoleScreens: readonly Screen[] = [
  { name: 'console-out', path: '/', control: { signedOut: true }, steps: heading(/console$/) },
  {
    name: 'console-link',
    path: '/#in=secret',
    control: { signedOut: true },
    steps: (p) => p.getByText('Sign in').waitFor(),
  },
  {
    name: 'console-overview',
    path: '/',
    control: {},
    steps: (p) => p.getByRole('list', { name: 'Unprotected workspaces' }).getByText('seeding').first().waitFor(),
  },
  { name: 'console-overview-german', path: '/', control: {}, german: true },
  {
    name: 'console-no-backups',
    path: '/',
    control: { machines: 'one' },
    steps: async (p) => {
      await p.locator('main > [role=status]', { hasText: 'No backups are made.' }).waitFor()
      await p.locator('code', { hasText: 'parley node token' }).waitFor()
    },
  },
  { name: 'console-zones', path: '/', control: { machines: 'zones' }, steps: heading('Fault tolerance') },
  { name: 'console-machines', path: '/', control: { machines: 'mixed' }, steps: heading('Fault tolerance') },
  {
    name: 'console-two-machines-german',
    path: '/',
    control: { machines: 'two' },
    german: true,
    steps: heading('Ausfalltoleranz'),
  },
  { name: 'console-two-machines-control', path: '/control', control: { machines: 'two' }, steps: heading('Nodes') },
  {
    name: 'console-default-standby',
    path: '/workspaces',
    control: { machines: 'mixed' },
    steps: (p) => p.getByText('by default').first().waitFor(),
  },
  { name: 'console-overview-empty', path: '/', control: { empty: true } },
  { name: 'console-overview-gone', path: '/', control: { outage: true } },
  { name: 'console-no-leader', path: '/', control: { leaderless: true } },
  {
    name: 'console-no-leader-workspaces',
    path: '/workspaces',
    control: { leaderless: true, machines: 'mixed' },
    steps: async (p) => {
      await p.getByText(/^Cell eu-3 does not respond/).waitFor()
      await p.getByRole('row', { name: /^Initech unreachable/ }).waitFor()
      await p.getByRole('row', { name: /^Acme unknown/ }).waitFor()
    },
  },
  { name: 'console-incident', path: '/', control: { incident: true }, steps: heading('Machine eu-2') },
  {
    name: 'console-incident-german',
    path: '/',
    control: { incident: true, long: true },
    german: true,
    steps: heading('Maschine eu-2'),
  },
  { name: 'console-incident-cell', path: '/cells/eu-2', control: { incident: true }, steps: heading('Machine eu-2') },
  {
    name: 'console-incident-workspaces',
    path: '/workspaces',
    control: { incident: true },
    steps: async (p) => {
      for (const name of [/^Acme locked/, /^Globex users waiting/, /^Initech unserved/])
        await p.getByRole('row', { name }).waitFor()
    },
  },
  {
    name: 'console-incident-workspace',
    path: acme,
    control: { incident: true },
    steps: async (p) => {
      await p.locator('code', { hasText: 'parley workspace unlock team-1' }).waitFor()
      await heading('Failover: eu-3 → eu-1')(p)
    },
  },
  { name: 'console-pause-evacuation', path: '/', control: { incident: true }, steps: preview('Pause evacuation') },
  {
    name: 'console-evacuation-paused',
    path: '/',
    control: { paused: true },
    steps: (p) => p.getByText('replacing a switch').waitFor(),
  },
  { name: 'console-events', path: '/events', control: { workspaces: 30 }, steps: press('Show all 20') },
  {
    name: 'console-events-german',
    path: '/events',
    control: { long: true },
    german: true,
    steps: heading(/^Failover/),
  },
  {
    name: 'console-events-none',
    path: '/events?kind=resume',
    control: {},
    steps: (p) => p.getByText('No events match your filters.').waitFor(),
  },
  {
    name: 'console-lost',
    path: '/',
    control: { lost: 'all' },
    steps: (page) => page.getByText(/^Cannot reach any control node/).waitFor(),
  },
  {
    name: 'console-elsewhere',
    path: '/',
    control: { lost: 'own' },
    steps: (page) => page.getByText('Failed over to control-2.').waitFor(),
  },
  { name: 'console-long-names', path: '/', control: { long: true } },
  {
    name: 'console-cell',
    path: '/cells/eu-3',
    control: {},
    steps: (p) => p.getByRole('row', { name: /^team-1 .*searches/ }).waitFor(),
  },
  { name: 'console-cell-gone', path: '/cells/us-1', control: { outage: true } },
  { name: 'console-cell-none', path: '/cells/eu-9', control: {} },
  { name: 'console-workspaces', path: '/workspaces', control: { workspaces: 4000 } },
  { name: 'console-workspaces-long-names', path: '/workspaces', control: { long: true } },
  { name: 'console-workspaces-none', path: '/workspaces', control: { empty: true } },
  { name: 'console-workspace', path: acme, control: {} },
  { name: 'console-workspace-long-names', path: acme, control: { long: true } },
  {
    name: 'console-limits',
    path: acme,
    control: {},
    steps: change(/^Show more: /, 'Edit weight and limits', /applies the limits/),
  },
  {
    name: 'console-move-loss',
    path: acme,
    control: {},
    steps: async (p) => {
      await preview('Move workspace')(p)
      await p.getByText(/^team-1: The target cell makes no continuous backups/).waitFor()
      await p.getByLabel('Accept the loss of these protections').check()
    },
  },
  { name: 'console-standby-seeding', path: seeding, control: {} },
  { name: 'console-standby-degraded-german', path: degraded, control: {}, german: true },
  { name: 'console-set-standby', path: degraded, control: {}, steps: preview('Set standby') },
  { name: 'console-force-failover', path: degraded, control: {}, steps: preview('Force failover') },
  {
    name: 'console-cell-failover',
    path: '/cells/eu-3',
    control: {},
    steps: change(/^Show more: /, 'Fail over cell', /will be skipped/),
  },
  { name: 'console-moves', path: '/moves', control: {} },
  { name: 'console-moves-german', path: '/moves', control: {}, german: true },
  { name: 'console-rebalance', path: '/moves', control: {}, steps: preview('Rebalance now') },
  { name: 'console-moves-none', path: '/moves', control: { empty: true } },
  { name: 'console-control', path: '/control', control: { long: true, outage: true } },
  { name: 'console-audit', path: '/audit', control: { long: true } },
  { name: 'console-viewer', path: '/cells/eu-1', control: { scopes: ['read'] } },
  { name: 'console-drains', path: '/', control: { drains: true }, steps: heading('Drains') },
  { name: 'console-drain', path: '/cells/eu-1', control: {}, steps: preview('Drain cell') },
  {
    name: 'console-delete',
    path: acme,
    control: { long: true },
    steps: change(/^Show more: /, 'Delete workspace', /permanently deleted/),
  },
  { name: 'console-settings', path: '/', control: {}, steps: press(/^Signed in with token/) },
]
