import { createHmac, generateKeyPairSync } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { Browser, Locator, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { defects } from './axe'
import { Cluster } from './cluster'
import { widths } from './screens'
import { openBrowser, User } from './user'

/** Ann, the owner, uses every admin page against a cluster, while Bob's browser shows the effects. */
const cluster = new Cluster()
const timeout = 60_000
vi.setConfig({ testTimeout: 5 * timeout })

let browser: Browser
let ann: User
let bob: User
let page: Page
let origin: string

const password = 'five quiet rivers at dusk'

beforeAll(async () => {
  await Promise.all([cluster.start('--regions', 'eu', '--cells', '1'), openBrowser().then((b) => (browser = b))])
  origin = cluster.edge('eu')
  const users = Array.from({ length: 120 }, (_, i) => ({ name: `user-${String(i).padStart(3, '0')}` }))
  await cluster.admin('users', { users })
  ann = await User.createSignedIn(browser, await cluster.link('ann'))
  bob = await User.createSignedIn(browser, await cluster.link('bob'))
  page = ann.page
  for (const user of [ann, bob]) user.context.setDefaultTimeout(timeout)
  await ann.context.grantPermissions(['clipboard-read', 'clipboard-write'])
  await page.emulateMedia({ reducedMotion: 'reduce' })
})

afterEach(() => expect([...ann.errors.splice(0), ...bob.errors.splice(0)]).toEqual([]))

afterAll(async () => {
  await browser?.close()
  await cluster.stop()
})

const button = (scope: Page | Locator, name: string | RegExp) => scope.getByRole('button', { name, exact: true })
const dialog = () => page.getByRole('dialog').last()
const rows = (list: string) => page.getByRole('list', { name: list, exact: true }).getByRole('listitem')
const row = (list: string, text: string) => rows(list).filter({ hasText: text })
const shows = (scope: Page | Locator, text: string | RegExp) => scope.getByText(text).first().waitFor()
const gone = (locator: Locator) => locator.waitFor({ state: 'detached' })
const open = (name: string) => page.goto(`${origin}/w/acme/admin/${name}`)
const valueOf = (label: string) => dialog().getByRole('textbox', { name: label, exact: true }).inputValue()

async function choose(scope: Page, menu: string, item: string) {
  await button(scope, menu).click()
  await scope.getByRole('menuitem', { name: item, exact: true }).click()
}

/** Selects a dialog's button, and waits until that dialog has closed. */
async function confirm(name: string) {
  const element = await dialog().elementHandle()
  await button(dialog(), name).click()
  await element?.waitForElementState('hidden')
}

/** Checks the screen at phone width, where overflow is most likely. Screenshots also cover the laptop width. */
async function inspect(name: string) {
  if (process.env.SHOTS) expect.soft(await defects(page, `admin-${name}-laptop`), name).toEqual([])
  await page.setViewportSize(widths.phone)
  expect.soft(await defects(page, `admin-${name}-phone`), name).toEqual([])
  const over = await page.getByRole('main').evaluate((main) => main.scrollWidth - main.clientWidth)
  expect.soft(over, `${name} scrolls sideways`).toBe(0)
  await page.setViewportSize(widths.laptop)
}

function post(url: string, body: unknown, token?: string): Promise<Response> {
  const headers = { 'Content-Type': 'application/json', ...(token && { Authorization: `Bearer ${token}` }) }
  return fetch(url, { method: 'POST', headers, body: JSON.stringify(body) })
}

/** Calls a sign-in route, as the recipient of a link would. */
async function auth<T = Record<string, string>>(route: string, body: unknown): Promise<T> {
  return (await (await post(`${origin}/api/v1/auth/acme/${route}`, body)).json()) as T
}

/** Posts to a path under /api/v1 with the session of Ann's browser. */
function asAnn(path: string, body: unknown): Promise<Record<string, string>> {
  return page.evaluate(
    async ({ path, body }) => {
      const { sessions } = (await (await fetch('/api/v1/sessions')).json()) as { sessions: { id: string }[] }
      const headers = { 'Content-Type': 'application/json', 'Parley-Session': sessions[0]?.id ?? '' }
      return (await fetch(`/api/v1/${path}`, { method: 'POST', headers, body: JSON.stringify(body) })).json()
    },
    { path, body },
  )
}

/** Returns the current code of an authenticator app with this base32 secret (RFC 6238). */
function totp(secret: string): string {
  const bits = [...secret].map((c) => 'ABCDEFGHIJKLMNOPQRSTUVWXYZ234567'.indexOf(c).toString(2).padStart(5, '0'))
  const key = Buffer.from((bits.join('').match(/.{8}/g) ?? []).map((byte) => parseInt(byte, 2)))
  const step = Buffer.alloc(8)
  step.writeBigUInt64BE(BigInt(Math.floor(Date.now() / 30_000)))
  const mac = createHmac('sha1', key).update(step).digest()
  return String((mac.readUInt32BE(mac.readUInt8(19) & 15) & 0x7fffffff) % 1e6).padStart(6, '0')
}

async function findMember(name: string) {
  await page.getByLabel('Search members').fill(name)
  await expect.poll(() => rows('Members').count(), { timeout }).toBe(1)
  await row('Members', `@${name}`).waitFor()
}

async function setRole(name: string, role: string) {
  await button(page, `Actions for ${name}`).click()
  await page.getByRole('menuitem', { name: /^Change role/ }).click()
  await dialog().getByLabel('Role', { exact: true }).selectOption(role)
}

test('the member list is paged, searchable and recovers from an error', async () => {
  await page.route('**/api/v1/admin/users?*', (route) =>
    route.fulfill({ status: 500, json: { kind: 'internal', detail: 'the directory failed' } }),
  )
  await choose(page, 'Menu', 'Manage members')
  await shows(page.getByRole('alert'), 'the directory failed')
  expect(new URL(page.url()).pathname).toBe('/w/acme/admin/members')
  await page.unrouteAll()
  await button(page, 'Try again').click()
  await shows(row('Members', 'ann@example.com'), 'Owner')
  expect(await rows('Members').count()).toBe(50)
  expect(await page.title()).toMatch(/Members · /)
  await inspect('members')

  await button(page, 'Next').press('Enter')
  await row('Members', 'user-060').waitFor()
  await button(page, 'Next').press('Enter')
  await row('Members', 'user-119').waitFor()
  expect(await button(page, 'Next').isDisabled()).toBe(true)
  await findMember('user-007')
  await page.getByLabel('Role', { exact: true }).selectOption('guest')
  await shows(page, 'No members found')
})

test('the last owner cannot step down', async () => {
  await open('members')
  await setRole('ann', 'member')
  await button(dialog(), 'Save').click()
  await shows(dialog().getByRole('alert'), /owner/)
})

test('a role change reaches the user without a reload', async () => {
  await bob.page.goto(`${origin}/w/acme/admin/audit`)
  await shows(bob.page, 'Only admins can open this page')
  await open('members')
  await setRole('bob', 'admin')
  await confirm('Save')
  await bob.page.getByRole('link', { name: 'Sign-in' }).click()
  await shows(bob.page, 'Only owners can change these settings')
  await button(bob.page, 'Back to chat').click()
  await button(bob.page, 'Invite people').waitFor()

  await shows(row('Members', '@bob'), 'Admin')
  await setRole('bob', 'guest')
  await dialog().getByRole('checkbox', { name: '#general' }).uncheck()
  await shows(dialog(), 'bob will be removed from 1 channel')
  await inspect('role')
  await confirm('Save')
  await gone(bob.channel('general'))
  await gone(button(bob.page, 'Add a channel'))
  await button(bob.page, 'Menu').click()
  const items = await bob.page.getByRole('menuitem').allInnerTexts()
  expect(items).toContain('Preferences')
  expect(items.filter((item) => /Browse|Invite|Manage|Workspace/.test(item))).toEqual([])
  await bob.page.keyboard.press('Escape')

  await bob.open('random')
  await bob.page.getByTitle('Channel details').click()
  await button(bob.pane, /^ann/).click()
  await shows(bob.page.getByRole('dialog', { name: 'Profile of ann' }), 'Owner')
  expect(await bob.pane.getByLabel('Add people').count()).toBe(0)
})

test('an admin deactivates and restores a member', async () => {
  await open('members')
  await choose(page, 'Actions for bob', 'Deactivate account')
  await confirm('Deactivate account')
  await shows(row('Members', '@bob'), 'Deactivated')
  await shows(bob.page, 'Your session has ended')
  await choose(page, 'Actions for bob', 'Restore account')
  await gone(row('Members', '@bob').getByText('Deactivated'))
})

test('an admin invites people by address and by link', async () => {
  await open('invitations')
  await shows(page, 'No pending invitations')
  await button(page, 'Invite people').click()
  await dialog().getByRole('textbox', { name: 'Email addresses' }).fill('Zoe <Zoe@Example.org>; yan@')
  await button(dialog(), /^(Send|Create) invitations$/).click()
  await shows(dialog().getByRole('alert'), 'yan@')
  const pasted = 'Zoe <Zoe@Example.org>; \nyan@example.org'
  await dialog().getByRole('textbox', { name: 'Email addresses' }).fill(pasted)
  await inspect('invite')
  await button(dialog(), /^(Send|Create) invitations$/).click()
  await shows(dialog(), '2 invitations created')
  await inspect('invited')
  const linkOf = (name: RegExp) => dialog().getByRole('textbox', { name }).inputValue()
  const [zoe, yan] = [await linkOf(/^zoe@/i), await linkOf(/^yan@/)]
  await confirm('Done')
  expect(await auth('invitation/accept', { token: zoe, name: 'zoe', password })).toEqual({
    link: expect.any(String) as string,
  })
  await button(page, 'Invite people').click()
  await dialog().getByRole('textbox', { name: 'Email addresses' }).fill('ZOE@example.org')
  await button(dialog(), /^(Send|Create) invitations$/).click()
  await shows(dialog(), /zoe@example.org is already a member/i)
  await confirm('Done')
  await page.locator('button:focus', { hasText: 'Invite people' }).waitFor()

  await button(page, 'Actions for yan@example.org').click()
  await page.getByRole('menuitem').first().click()
  await button(dialog(), /^(Resend|Create new link)$/).click()
  const renewed = await linkOf(/^yan@/)
  await confirm('Done')
  expect((await auth('invitation/preview', { token: yan })).state).not.toBe('pending')
  expect((await auth('invitation/preview', { token: renewed })).state).toBe('pending')
  await choose(page, 'Actions for yan@example.org', 'Revoke')
  await confirm('Revoke')
  await shows(page, 'No pending invitations')
  expect((await auth('invitation/preview', { token: renewed })).state).toBe('revoked')

  await button(page, 'Invite people').click()
  await dialog().getByLabel('Invite with').selectOption('link')
  await dialog().getByLabel('Role', { exact: true }).selectOption('guest')
  expect(await button(dialog(), 'Create link').isDisabled()).toBe(true)
  await dialog().getByRole('checkbox', { name: '#random' }).check()
  await button(dialog(), 'Create link').click()
  await button(dialog(), 'Copy Invitation link').click()
  await shows(dialog(), 'Copied')
  const copied = await page.evaluate(() => navigator.clipboard.readText())
  expect(await auth('invitation/preview', { token: copied })).toMatchObject({ state: 'pending', role: 'guest' })
  await confirm('Done')
  await page.getByLabel('Also show used').check()
  await shows(row('Invitations', 'zoe@example.org'), 'Used')
  await shows(row('Invitations', 'Link for many people'), 'Guest')
  await inspect('invitations')
})

test('an owner requires a second factor, then resets a member’s password and second factor', async () => {
  await open('sign-in')
  await page.getByRole('switch', { name: /^Require a second factor/ }).click()
  await shows(page, 'cannot require a second factor while you have none')
  const { secret } = await asAnn('account/totp', {})
  await asAnn('account/totp/confirm', { code: totp(secret ?? '') })
  await open('sign-in')
  await page.getByRole('switch', { name: /^Require a second factor/ }).click()
  await confirm('Turn on')
  await page.getByRole('switch', { name: /^Require a second factor/, checked: true }).waitFor()
  const enroll = await auth<{ challenge: string; totp: { secret: string } }>('password', { login: 'zoe', password })
  const code = totp(enroll.totp.secret)
  expect(await auth('second_factor', { challenge: enroll.challenge, code })).toHaveProperty('link')
  await page.getByRole('switch', { name: /^Require a second factor/ }).click()
  await confirm('Turn off')

  await page.getByRole('link', { name: 'Members' }).click()
  await findMember('zoe')
  await shows(row('Members', '@zoe'), 'Second factor on')
  await button(page, /^Actions for zoe/i).click()
  await page.getByRole('menuitem', { name: 'Reset second factor' }).click()
  await confirm('Reset second factor')
  await gone(page.getByText('Second factor on'))

  await button(page, /^Actions for zoe/i).click()
  await page.getByRole('menuitem', { name: 'Reset password' }).click()
  await button(dialog(), 'Create link').click()
  const token = await valueOf('Password reset link')
  expect(await auth('reset/complete', { token, password: `new ${password}` })).toHaveProperty('link')
})

test('an owner sets up and removes an identity provider', async ({ onTestFinished }) => {
  const key = generateKeyPairSync('ec', { namedCurve: 'P-256' }).publicKey.export({ format: 'jwk' })
  const provider = createServer((request, response) => {
    const discovery = {
      issuer,
      authorization_endpoint: `${issuer}/authorize`,
      token_endpoint: `${issuer}/token`,
      jwks_uri: `${issuer}/keys`,
      id_token_signing_alg_values_supported: ['ES256'],
    }
    // The server tests the client's credentials with an invented code, which a provider rejects as an invalid grant.
    const routes: Record<string, [number, unknown]> = {
      '/.well-known/openid-configuration': [200, discovery],
      '/keys': [200, { keys: [key] }],
      '/token': [400, { error: 'invalid_grant' }],
    }
    const [status, body] = routes[request.url ?? ''] ?? [404, {}]
    response.writeHead(status, { 'Content-Type': 'application/json' }).end(JSON.stringify(body))
  })
  await new Promise<void>((ready) => provider.listen(0, '127.0.0.1', ready))
  onTestFinished(() => void provider.close())
  const issuer = `http://127.0.0.1:${(provider.address() as AddressInfo).port}`

  await open('sign-in')
  const requireSso = page.getByRole('switch', { name: /^Require single sign-on/ })
  expect(await requireSso.isDisabled()).toBe(true)
  expect(await page.getByRole('textbox', { name: 'Redirect URI' }).inputValue()).toContain(`${origin}/sso/`)
  await page.getByLabel('Issuer URL').fill(`${issuer}/wrong`)
  await page.getByLabel('Client ID').fill('parley')
  await page.getByLabel('Client secret').fill('s3cret')
  await page.getByLabel('Domains that can join').fill('example.org, example.net')
  await button(page, 'Save').click()
  await page.getByLabel('Issuer URL').and(page.locator('[aria-invalid]')).waitFor()
  await page.getByLabel('Issuer URL').fill(issuer)
  await page.keyboard.press('Enter')
  await shows(page, 'A secret is stored')
  await inspect('sign-in')
  expect(await (await fetch(`${origin}/api/v1/auth/acme`)).json()).toMatchObject({ sso: true })

  await requireSso.click()
  await shows(page, 'you could be locked out')
  expect(await requireSso.isChecked()).toBe(false)
  await button(page, 'Remove provider').click()
  await confirm('Remove provider')
  expect(await page.getByLabel('Issuer URL').inputValue()).toBe('')
})

test('an admin sets the retention period', async () => {
  await open('settings')
  await button(page, 'Change retention').click()
  await dialog().getByLabel('Keep messages and files').selectOption('days')
  await dialog().getByLabel('Days', { exact: true }).fill('3650')
  await button(dialog(), 'Review').click()
  await confirm('Save')
  await shows(page, 'deleted after 3,650 days')
  await inspect('settings')
})

test('a webhook posts until it is revoked', async () => {
  await open('integrations')
  await shows(page, 'No webhooks yet')
  await button(page, 'New webhook').click()
  await dialog().locator('input:focus').waitFor()
  await dialog().getByRole('checkbox', { name: '#random' }).check()
  await dialog().getByRole('checkbox', { name: '#general' }).check()
  await dialog().getByLabel('Name', { exact: true }).fill('alerts')
  await button(dialog(), 'Create').click()
  const url = await valueOf('Webhook URL')
  await confirm('Done')
  expect(await (await post(url, { text: 'Disk is full' })).text()).toBe('ok')

  await button(page, 'Back to chat').click()
  await ann.open('general')
  await ann.messages.getByRole('article').filter({ hasText: 'Disk is full' }).getByText('alerts').first().click()
  await shows(page.getByRole('dialog', { name: 'Profile of alerts' }), 'Bot')

  await open('integrations')
  await button(row('Incoming webhooks', '#general'), /^Revoke/).click()
  await confirm('Revoke')
  await shows(page, 'No webhooks yet')
  expect((await post(url, { text: 'Too late' })).status).toBe(404)
})

test('a bot’s tokens follow its scopes, and stop working when they are replaced or revoked', async () => {
  await open('integrations')
  await button(page, 'New bot').click()
  await dialog().getByLabel('Name', { exact: true }).fill('Deploy Bot')
  const scope = (name: string) => dialog().getByRole('checkbox', { name, exact: true })
  expect([await scope('chat:write').isChecked(), await scope('users:read').isChecked()]).toEqual([true, false])
  await scope('users:read').check()
  await inspect('new-bot')
  await button(dialog(), 'Create').click()
  const [token, base] = [await valueOf('Bot token'), await valueOf('API base URL')]
  expect(await valueOf('App token')).toMatch(/^xapp-/)
  await inspect('tokens')
  await confirm('Done')
  const listUsers = (as: string) =>
    expect.poll(async () => (await post(`${base}users.list`, {}, as)).json(), { timeout })
  await listUsers(token).toMatchObject({ ok: true })

  await choose(page, 'Actions for Deploy Bot', 'Slash commands')
  for (const command of ['/Deploy', 'rollback']) {
    await dialog().getByLabel('Command', { exact: true }).fill(command)
    await button(dialog(), 'Add command').click()
    await button(dialog(), `Remove /${command.replace('/', '').toLowerCase()}`).waitFor()
  }
  await inspect('commands')
  await button(dialog(), 'Remove /rollback').click()
  await confirm('Remove')
  await confirm('Close')
  expect(await cluster.request('ann', 'commands')).toMatchObject({ commands: [{ name: 'deploy' }] })
  await inspect('integrations')

  await choose(page, 'Actions for Deploy Bot', 'Edit scopes')
  await dialog().getByRole('checkbox', { name: 'users:read', exact: true }).uncheck()
  await confirm('Save')
  await listUsers(token).toMatchObject({ error: 'missing_scope' })

  await choose(page, 'Actions for Deploy Bot', 'Replace tokens')
  await button(dialog(), 'Replace tokens').click()
  const replaced = await valueOf('Bot token')
  await confirm('Done')
  const refused = { error: expect.stringMatching(/invalid_auth|revoked|inactive/) as string }
  await listUsers(token).toMatchObject(refused)
  await listUsers(replaced).toMatchObject({ error: 'missing_scope' })

  await choose(page, 'Actions for Deploy Bot', 'Revoke')
  await confirm('Revoke')
  await gone(row('Bots', 'Deploy Bot'))
  await listUsers(replaced).toMatchObject(refused)
})

test('an app is created from a manifest, after the admin has seen what has no effect', async () => {
  const failingApp = createServer((_, response) => response.writeHead(503).end())
  await new Promise<void>((resolve) => failingApp.listen(0, '127.0.0.1', resolve))
  onTestFinished(() => void failingApp.close())
  const address = `http://127.0.0.1:${(failingApp.address() as AddressInfo).port}`
  const manifest = `display_information:
  name: Café Pager
features:
  slash_commands: [{ command: /page, url: '${address}/commands' }]
  unfurl_domains: [pager.invalid]
oauth_config:
  scopes:
    bot: [commands, app_mentions:read, bookmarks:read]
settings:
  event_subscriptions: { request_url: 'REQUEST_URL', bot_events: [app_mention] }
`
  const valid = manifest.replace('REQUEST_URL', `${address}/events`)

  await open('integrations')
  await button(page, 'New app').click()
  await dialog().getByLabel('Manifest', { exact: true }).fill(manifest)
  await shows(dialog(), 'settings.event_subscriptions.request_url: "REQUEST_URL" is not an address')
  expect(await button(dialog(), 'Create').isDisabled()).toBe(true)
  await inspect('new-app-invalid')
  const file = {
    name: 'manifest.yaml',
    mimeType: 'text/yaml',
    buffer: Buffer.from(`\ufeff${valid}`, 'utf16le'),
  }
  await dialog()
    .locator('input[type=file]')
    .setInputFiles({ ...file, buffer: Buffer.from(valid, 'latin1') })
  await shows(dialog(), 'Line 2 of manifest.yaml is not valid UTF-8')
  await inspect('new-app-encoding')
  await dialog().locator('input[type=file]').setInputFiles(file)
  await shows(dialog(), '2 parts of the manifest have no effect')
  await shows(dialog(), 'People mention the bot as @café_pager.')
  await inspect('new-app')
  await button(dialog(), 'Create').click()
  const secret = await valueOf('Signing secret')
  expect(secret).toMatch(/^[0-9a-f]{32}$/)
  await inspect('app-secrets')
  await confirm('Done')
  await shows(row('Bots', 'Café Pager'), '/page')
  await shows(row('Bots', 'Café Pager'), 'URL not verified')
  await inspect('apps')

  await choose(page, 'Actions for Café Pager', 'Details')
  await shows(dialog(), 'has not verified its URL')
  await shows(dialog(), 'apps cannot unfurl links')
  await inspect('app-details')
  await confirm('Done')

  await choose(page, 'Actions for Café Pager', 'Replace manifest')
  await dialog().getByLabel('Manifest', { exact: true }).fill('{"display_information": {"name": "Café Pager"}}')
  await shows(dialog(), 'Parley supports everything')
  await confirm('Save')
  await gone(row('Bots', 'Café Pager').getByText('/page'))

  await choose(page, 'Actions for Café Pager', 'Replace tokens')
  await button(dialog(), 'Replace tokens').click()
  expect(await valueOf('Signing secret')).not.toBe(secret)
  await confirm('Done')
})

test('an export has private channels only if the owner asks for them', async () => {
  await cluster.request('ann', 'channels', { name: 'board', private: true })
  await open('export')
  /** Returns the archive as text, in which the names of its entries are readable. */
  async function download(start: () => Promise<void>) {
    const [file] = await Promise.all([page.waitForEvent('download'), start()])
    expect(file.suggestedFilename()).toMatch(/\.zip$/)
    return readFileSync(await file.path(), 'latin1')
  }
  const standard = await download(() => button(page, 'Download export').click())
  expect(standard).toContain('channels.json')
  expect(standard).not.toContain('groups.json')
  await inspect('export')
  await page.getByLabel('Include private channels').check()
  await button(page, 'Download export').click()
  expect(await download(() => confirm('Download export'))).toContain('groups.json')
})

test('the audit log describes these changes, and can be filtered', async () => {
  await open('audit')
  await row('Audit log', 'ann deactivated bob').waitFor()
  expect(await rows('Audit log').count()).toBe(50)
  // An action without a sentence would appear by its name, such as "ann: user.set_role".
  expect(
    await rows('Audit log')
      .filter({ hasText: /: [a-z_]+\.[a-z_]+/ })
      .allInnerTexts(),
  ).toEqual([])
  await inspect('audit')

  await page.getByLabel('Category').selectOption('webhook')
  await expect.poll(() => rows('Audit log').count(), { timeout }).toBe(2)
  await page.getByLabel('Performed by').fill('bob')
  await page.getByRole('option', { name: /^bob/ }).click()
  await shows(page, 'No entries found')
  await button(page, 'Remove bob').click()
  await row('Audit log', 'ann revoked a webhook').waitFor()
  await page.getByLabel('To', { exact: true }).fill('2020-01-01')
  await shows(page, 'No entries found')
})

test('an admin can remove a member from a public channel', async () => {
  await page.goto(`${origin}/w/acme`)
  await ann.open('general')
  await page.getByTitle('Channel details').click()
  await button(ann.pane, 'Remove erin').waitFor()
  await button(ann.pane, 'Remove erin').click()
  await confirm('Remove')
  await gone(button(ann.pane, 'Remove erin'))
})

test('deactivating an admin offers to replace the secrets that they received', async () => {
  await cluster.admin('users', { users: [{ name: 'leaver', admin: true }] })
  const token = (await cluster.run('workspace', 'token', 'acme', '--user', 'leaver', '--role', 'admin')).trim()
  const create = async (what: string, body: unknown) =>
    (await (await post(`${origin}/api/v1/admin/${what}`, body, token)).json()) as Record<string, string>
  const channel = await create('channels', { name: 'handover' })
  const bot = await create('bots', { name: 'backup' })
  const url = origin + (await create('webhooks', { channel_id: channel.id })).path

  await open('members')
  await findMember('leaver')
  await choose(page, 'Actions for leaver', 'Deactivate account')
  await confirm('Deactivate account')
  await row('Bots and webhooks of leaver', '#handover').waitFor()
  await inspect('rotate-secrets')
  await button(dialog(), 'Replace URL').click()
  const replaced = await valueOf('Webhook URL')
  await confirm('Done')
  await button(dialog(), 'Replace tokens').click()
  expect(await valueOf('Bot token')).not.toBe(bot.token)
  await confirm('Done')
  await shows(dialog(), 'leaver has not created or replaced any token or URL that still works.')
  await confirm('Done')
  expect((await post(url, { text: 'Too late' })).status).toBe(404)
  expect(await (await post(replaced, { text: 'Still here' })).text()).toBe('ok')
  expect(await (await post(`${origin}/slack/api/users.list`, {}, bot.token)).json()).toMatchObject({ ok: false })
  await cluster.run('webhook', 'revoke', replaced, '--workspace', 'acme')
})

test('a member exports their data, and the owner erases them', async () => {
  await cluster.run(
    'user',
    'create',
    'zelda',
    '--display-name',
    'Zelda Quill',
    '--channel',
    'general',
    '--workspace',
    'acme',
  )
  const zelda = await User.createSignedIn(browser, await cluster.link('zelda'))
  const reader = await User.createSignedIn(browser, await cluster.link('ann'))
  for (const user of [zelda, reader]) {
    onTestFinished(() => user.close())
    user.context.setDefaultTimeout(timeout)
    await user.page.emulateMedia({ reducedMotion: 'reduce' })
    await user.open('general')
  }
  await zelda.post('My last words')
  await reader.sees('Zelda Quill')
  const stored = () => expect.poll(() => reader.storedData(), { timeout })
  await stored().toContain('Zelda Quill')
  await stored().toContain('My last words')

  // The account loads in the middle of the click, which must not move the button.
  let release = () => {}
  const released = new Promise<void>((resolve) => (release = resolve))
  await zelda.page.route('**/api/v1/account', (route) => released.then(() => route.continue()))
  await choose(zelda.page, 'Menu', 'Preferences')
  await zelda.page.route('**/download?*', (route) => route.fulfill({ status: 429 }), { times: 1 })
  await button(zelda.page, 'Export my data').hover()
  await zelda.page.mouse.down()
  release()
  await expect.poll(() => zelda.page.getByRole('dialog').getByRole('progressbar').count(), { timeout }).toBe(0)
  await zelda.page.mouse.up()
  await shows(zelda.page, 'Other exports are in progress')
  const [file] = await Promise.all([zelda.page.waitForEvent('download'), button(zelda.page, 'Export my data').click()])
  expect(readFileSync(await file.path(), 'latin1')).toContain('messages_and_reactions.json')
  for (const width of ['laptop', 'phone'] as const) {
    await zelda.page.setViewportSize(widths[width])
    await zelda.page.getByText('The download has started').scrollIntoViewIfNeeded()
    expect.soft(await defects(zelda.page, `personal-export-${width}`)).toEqual([])
  }

  await open('members')
  await findMember('zelda')
  await choose(page, 'Actions for Zelda Quill', 'Erase account')
  await shows(dialog(), '1 message and 0 files')
  expect(await button(dialog(), 'Erase account').isDisabled()).toBe(true)
  await page.getByLabel('Type zelda to confirm').fill('zelda')
  await inspect('erase')
  await confirm('Erase account')
  await shows(dialog(), 'The erasure is complete.')
  await confirm('Done')
  await reader.sees('Deleted user')
  await reader.sees('My last words')
  await stored().not.toMatch(/zelda/i)
  await gone(zelda.page.getByText('My last words'))

  await findMember('deleted')
  await rows('Members').locator('[data-initials=DU]').waitFor()
  await choose(page, 'Actions for Deleted user', 'Delete messages and files')
  const name = /deleted-\w+/.exec(await dialog().innerText())?.[0] ?? ''
  await page.getByLabel(`Type ${name} to confirm`).fill(name)
  await confirm('Delete messages and files')
  await shows(dialog(), 'Deleted: 1 message and 0 files')
  await inspect('erasure-status')
  await gone(reader.page.getByText('My last words'))
  await stored().not.toContain('My last words')
  expect([...zelda.errors, ...reader.errors]).toEqual([])
})

test('an owner creates, replaces and revokes the SCIM token', async () => {
  await open('directory')
  await button(page, 'Create token').click()
  const [url, first] = [await valueOf('SCIM URL'), await valueOf('SCIM token')]
  const provision = async (token: string) => (await post(`${url}/Users`, { userName: 'mia.berg' }, token)).status
  await inspect('scim-token')
  await confirm('Done')
  expect(await provision(first)).toBe(201)

  await button(page, 'Replace token').click()
  await button(dialog(), 'Replace token').click()
  const second = await valueOf('SCIM token')
  await confirm('Done')
  await shows(page, '1 account and 0 groups provisioned')
  await inspect('scim')
  expect([await provision(first), await provision(second)]).toEqual([401, 409])

  await button(page, 'Revoke token').click()
  await confirm('Revoke token')
  await shows(page, 'your provider cannot deactivate accounts')
  expect(await provision(second)).toBe(401)
})

test('the pages are translated', async () => {
  await page.evaluate(() => localStorage.setItem('parley.language', 'de'))
  await open('audit')
  await row('Audit-Log', 'ann hat leaver deaktiviert').waitFor()
  await page.getByRole('link', { name: 'Integrationen' }).click()
  await shows(page, 'Noch keine Webhooks')
  await inspect('german')
  await open('import')
  await shows(page, 'bitte den Betreiber des Servers um den Import')
  await inspect('german-import')
})

test('the server’s errors are translated, and search takes German dates', async () => {
  await page.evaluate(() => localStorage.setItem('parley.language', 'de'))
  await page.goto(`${origin}/w/acme?search=on:irgendwann`)
  await shows(page, 'on:irgendwann ist kein gültiges Datum')
  await inspect('german-search')
  const response = page.waitForResponse(/api\/v1\/search.*gestern/)
  await page.goto(`${origin}/w/acme?search=on:gestern`)
  expect((await response).status()).toBe(200)
})
