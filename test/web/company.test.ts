import type { Browser, Locator, Page } from 'playwright-core'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { defects } from './axe'
import { LdapServer } from './ldap-server'
import { Balancer, Machines, type Machine } from './machines'
import { widths } from './screens'
import { draftOf, openBrowser, User } from './user'

/** Follows a company that brings its Mattermost history and its LDAP directory to three joined machines. */
const machines = new Machines()
const balancer = new Balancer()
const ldap = new LdapServer()
const ownerPassword = 'seven maples by the harbour'
/** Covers a failover, or the shortest session age of one minute. */
const slowly = { timeout: 180_000 }
let browser: Browser
let origin = ''
let survivor: Machine
let owner: User

beforeAll(async () => {
  await ldap.start()
  ldap.addUser('mlang', 'Mia Lang', 'mia@example.test', 'mia-secret')
  ldap.addUser('tberg', 'Tom Berg', 'tom@example.test', 'tom-secret')
  for (const name of ['eva', 'ida', 'max', 'uwe']) ldap.addUser(name, name, `${name}@example.test`, `${name}-secret`)
  await Promise.all([machines.allocate(), balancer.open()])
  origin = `http://127.0.0.1:${balancer.port}`
  balancer.use(machines.at(0))
  await machines.start('--url', origin)
  browser = await openBrowser()
}, 300_000)

afterAll(async () => {
  await browser?.close()
  balancer.close()
  await Promise.all([machines.stop(), ldap.stop()])
})

const click = (scope: Page | Locator, name: string) => scope.getByRole('button', { name, exact: true }).click()
const openAdmin = (name: string) => owner.page.goto(`${origin}/w/acme/admin/${name}`)
const openDirect = ({ page }: User, name: string) =>
  page.getByRole('navigation', { name: 'Direct messages' }).getByText(name).click()
const signedOut = ({ page }: User) => page.getByText('Your session has ended').waitFor(slowly)
const lastRun = () => owner.page.getByRole('group', { name: 'Last synchronization' })

async function visit(path: string): Promise<User> {
  const user = await User.create(browser, { reducedMotion: 'reduce' }) // axe must not measure colors during a transition
  await user.page.goto(origin + path)
  return user
}

async function signIn({ page }: User, login: string, password: string) {
  await page.getByLabel('Email address or username').fill(login)
  await page.getByLabel('Password', { exact: true }).fill(password)
  await click(page, 'Sign in')
}

async function confirm(name: string) {
  await click(owner.page.getByRole('dialog'), name)
  await owner.page.getByRole('dialog').waitFor({ state: 'hidden' })
}

async function inspect({ page }: User, name: string) {
  if (process.env.SHOTS) expect.soft(await defects(page, `${name}-laptop`), name).toEqual([])
  await page.setViewportSize(widths.phone)
  expect.soft(await defects(page, `${name}-phone`), name).toEqual([])
  await page.setViewportSize(widths.laptop)
}

async function createOwner() {
  const link = await machines
    .at(0)
    .run('invite', 'create', 'olga@example.test', '--workspace', 'acme', '--role', 'owner')
  owner = await visit(`/${/#invite=\S+/.exec(link)?.[0]}`)
  await owner.page.getByLabel('Full name').fill('Olga Roth')
  await owner.page.getByLabel('Password', { exact: true }).fill(ownerPassword)
  await click(owner.page, 'Create account')
  await owner.page.getByRole('navigation', { name: 'Channels' }).waitFor()
}

async function importTeam() {
  const teams = [{ name: 'acme', channels: [{ name: 'plans' }] }]
  const user = (username: string) => ({ username, email: `${username}@example.test`, roles: 'system_user', teams })
  const post = { user: 'tom', create_at: 1_700_000_000_000 }
  const lines = [
    { version: 1 },
    { team: { name: 'acme', display_name: 'Acme', type: 'O' } },
    { channel: { team: 'acme', name: 'plans', type: 'O' } },
    { user: { ...user('mia'), first_name: 'Mia', last_name: 'Lang' } },
    { user: { ...user('tom'), first_name: 'Tom', last_name: 'Berg' } },
    { post: { ...post, team: 'acme', channel: 'plans', message: 'We ship in May' } },
    { direct_post: { ...post, channel_members: ['mia', 'tom'], message: 'Lunch at noon?' } },
  ].map((line) => JSON.stringify({ type: Object.keys(line)[0], ...line }) + '\n')
  await openAdmin('import')
  const file = { name: 'export.jsonl', mimeType: 'application/jsonl', buffer: Buffer.from(lines.join('')) }
  await owner.page.locator('input[type=file]').setInputFiles(file)
  await click(owner.page, 'Start import')
  await owner.page.getByText('It added 2 new messages').waitFor()
}

async function connectLdap() {
  const { page } = owner
  await openAdmin('directory')
  await click(page, 'Set up LDAP')
  await page.getByLabel('Server URL').fill(ldap.url)
  await page.getByLabel('Bind DN').fill(ldap.bindDn)
  await page.getByLabel('Bind password').fill(ldap.bindPassword)
  await page.getByLabel('User base DN').fill(ldap.baseDn)
  await page.getByLabel('Time between synchronizations').fill('5 s')
  await click(page, 'Test connection')
  await page.getByRole('alert').getByText('certificate is not trusted').waitFor()
  await inspect(owner, 'directory-form')
  await page.getByLabel('CA certificate').fill(ldap.ca)
  await page.getByText('Filters and attributes').click()
  await page.getByLabel('Filter for disabled users').fill('(employeeType=disabled)')
  await click(page, 'Test connection')
  await page.getByText('The connection works').waitFor()
  await inspect(owner, 'directory-tested')
  await click(page, 'Save')
  await click(page, 'Edit settings')
  await page.getByText('A password is stored').waitFor()
  await click(page, 'Save')

  await click(page, 'Start dry run')
  await page.getByRole('group', { name: 'Last dry run' }).getByText('Existing accounts linked: 2').waitFor()
  await page.getByRole('switch', { name: /^Use for sign-in/ }).click()
  await confirm('Turn on')
  await lastRun().getByText('6 users and 0 groups').waitFor()
}

test('an imported user signs in through LDAP, and is signed out when disabled after a failover', async () => {
  const { primary, spare } = await machines.protected()
  survivor = spare
  await createOwner()
  await importTeam()
  await connectLdap()

  const mia = await visit('/w/acme')
  await mia.page.getByText('your company account').waitFor()
  await inspect(mia, 'directory-sign-in')
  await signIn(mia, 'mlang', 'mia-secret')
  await openDirect(mia, 'Tom Berg')
  await mia.sees('Lunch at noon?')

  await machines.protected()
  balancer.use(survivor)
  await primary.stop('SIGKILL')
  await mia.post('Sorry for the late reply')
  await expect.poll(() => mia.page.request.get(`${origin}/api/v1/auth/acme`).then((r) => r.ok()), slowly).toBe(true)
  const tom = await visit('/w/acme')
  await signIn(tom, 'tberg', 'tom-secret')
  await openDirect(tom, 'Mia Lang')
  await tom.sees('Sorry for the late reply')

  ldap.disable('mlang')
  await signedOut(mia)
  const refusal = mia.page.waitForResponse('**/password')
  await signIn(mia, 'mlang', 'mia-secret')
  expect((await refusal).status()).toBe(401)
  await tom.open('plans')
  await tom.sees('We ship in May')
  await click(tom.page, 'Menu')
  await tom.page.getByRole('menuitem', { name: 'Preferences' }).click()
  await tom.page.getByText('the password of your company account').scrollIntoViewIfNeeded()
  await inspect(tom, 'directory-preferences')
  expect([...owner.errors, ...mia.errors, ...tom.errors]).toEqual([])
  await Promise.all([mia.close(), tom.close()])
}, 600_000)

test('the owner confirms a synchronization that deactivates more than a fifth of the users', async () => {
  for (const uid of ['eva', 'ida', 'max']) ldap.remove(uid)
  await openAdmin('directory')
  await click(owner.page, 'Synchronize now')
  await lastRun()
    .getByText(/\bmax\b/)
    .waitFor(slowly)
  const deactivate = lastRun().getByRole('button', { name: /^Deactivate \d accounts/ })
  const name = await deactivate.innerText()
  await owner.page.getByText('the LDAP synchronization needs confirmation').waitFor()
  await inspect(owner, 'directory-confirmation')
  await owner.page.goto(`${origin}/w/acme`)
  await owner.page.getByText('People who leave may keep their access').waitFor()
  await inspect(owner, 'directory-banner')
  await click(owner.page, 'Review')
  await deactivate.click()
  await confirm(name)
  await lastRun().getByText('The synchronization stopped').waitFor({ state: 'hidden' })
  await openAdmin('audit')
  await owner.page.getByText(/deactivated .*max/).waitFor()
})

test('the owner links a likely duplicate, and deactivates an account outside the directory', async () => {
  const { page } = owner
  for (const name of ['kim', 'lee']) await survivor.run('user', 'create', name, '--workspace', 'acme')
  ldap.addUser('kim', 'Kim Roth', 'kim@example.test', 'kim-secret')
  await openAdmin('directory')
  await click(page, 'Synchronize now')
  const doubt = page.getByText('Directory entry kim and account @kim')
  await doubt.waitFor(slowly)
  await inspect(owner, 'directory-review')
  await click(page, 'Same person')
  await confirm('Same person')
  await doubt.waitFor({ state: 'hidden' })
  await click(page, 'Deactivate lee')
  await confirm('Deactivate lee')
  await page.getByText('@lee').waitFor({ state: 'hidden' })
  const users = await survivor.run('user', 'list', '--workspace', 'acme')
  expect(users).toMatch(/lee.*deactivated/)
  expect(users).not.toMatch(/ kim .*deactivated/)
})

test('an open tab is signed out at the maximum session age, and keeps its draft', async () => {
  const { page } = owner
  await openAdmin('sign-in')
  await page.getByLabel('Maximum session age').selectOption('8 hours')
  await inspect(owner, 'session-age')
  await click(page, 'Apply limit')
  await confirm('Apply limit')
  expect(await survivor.run('sign-in-policy', 'show', '--workspace', 'acme')).toContain('8h')

  const tom = await visit('/w/acme')
  await signIn(tom, 'tberg', 'tom-secret')
  await tom.open('plans')
  await tom.composer.fill('Not sent yet')
  await survivor.run('sign-in-policy', 'set', '--workspace', 'acme', '--max-session-age', '1m')
  await Promise.all([signedOut(owner), signedOut(tom)])
  await signIn(tom, 'tberg', 'tom-secret')
  await expect.poll(() => draftOf(tom.composer)).toBe('Not sent yet')
}, 300_000)
