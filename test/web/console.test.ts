import axe from 'axe-core'
import type { Browser, BrowserContext, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest'
import { Cluster, until } from './cluster'
import { openBrowser } from './user'

/** A generous timeout, because the machine may be under load. */
const timeoutMs = 240_000
vi.setConfig({ testTimeout: timeoutMs })

const cluster = new Cluster()
let browser: Browser
const open: BrowserContext[] = []
const errors: string[] = []

beforeAll(async () => {
  await Promise.all([cluster.start(), openBrowser().then((b) => (browser = b))])
})

afterEach(async () => {
  await Promise.all(open.splice(0).map((context) => context.close()))
  expect(errors.splice(0)).toEqual([])
})

afterAll(async () => {
  await browser?.close()
  await cluster.stop()
})

/** Runs an operator command. On a loaded machine the control plane may briefly have no leader. */
async function command(...args: string[]): Promise<string> {
  let out = ''
  await until(`parley ${args.join(' ')} is answered`, 60_000, async () => {
    out = await cluster.run(...args)
    return true
  })
  return out
}

/** Returns a console sign-in link with the permissions of `token`, or of the initial operator by default. */
async function link(token?: string): Promise<string> {
  const made = await command('console', '-o', 'json', ...(token ? ['--token', token] : []))
  return (JSON.parse(made) as { url: string }).url
}

async function visit(url: string): Promise<Page> {
  const context = await browser.newContext({
    locale: 'en-GB',
    viewport: { width: 1280, height: 800 },
  })
  open.push(context)
  context.setDefaultTimeout(timeoutMs / 4)
  const page = await context.newPage()
  page.on('pageerror', (err) => errors.push(String(err)))
  await page.goto(url)
  return page
}

async function enter(url: string): Promise<Page> {
  const page = await visit(url)
  await page.getByRole('button', { name: 'Sign in' }).click()
  await page.getByRole('heading', { name: 'Overview' }).waitFor()
  return page
}

const to = (page: Page, name: string) => page.getByRole('navigation').getByRole('link', { name }).click()
const cellOf = async (workspace: string) =>
  (JSON.parse(await command('workspace', 'show', workspace, '-o', 'json')) as { cell: string }).cell

describe('sign-in', () => {
  it('uses a single-use link, requires a click, and removes the secret from the URL', async () => {
    const url = await link()
    expect((await fetch(url)).status).toBe(200)
    const page = await enter(url)
    expect(page.url()).not.toContain('#in=')
    await page.reload()
    await page.getByRole('heading', { name: 'Overview' }).waitFor()
    const late = await visit(url)
    await late.getByText('This sign-in link has already been used.').waitFor()

    // A new link differs only in its fragment, so the browser does not load the page again.
    await late.goto(new URL(new URL(await link()).hash, late.url()).href)
    await late.getByRole('button', { name: 'Sign in' }).click()
    await late.getByRole('heading', { name: 'Overview' }).waitFor()
  })

  it('ends with a sign-out, also if the cookie is put back', async () => {
    const page = await enter(await link())
    const cookies = await page.context().cookies()
    expect(cookies).toHaveLength(1)
    await page.getByRole('button', { name: /^Signed in with token/ }).click()
    await page.getByRole('button', { name: 'Sign out' }).click()
    await page.getByText('You are not signed in').waitFor()
    await page.context().addCookies(cookies)
    await page.reload()
    await page.getByText('You are not signed in').waitFor()
  })

  it('ends when its token is revoked', async () => {
    const token = (await command('token', 'create', 'leaver')).trim()
    const page = await enter(await link(token))
    const list = JSON.parse(await command('token', 'list', '-o', 'json')) as {
      tokens: { id: string; name: string }[]
    }
    await command('token', 'revoke', list.tokens.find((t) => t.name === 'leaver')?.id ?? '')
    await page.getByText('You are not signed in').waitFor()
  })
})

describe('a drain', () => {
  it('starts in one tab, appears in both, and moves the workspace to another cell', async () => {
    const cell = await cellOf('acme')
    const page = await enter(await link())
    const second = await page.context().newPage()
    await second.goto(page.url())
    await to(second, 'Moves')
    await page.getByRole('link', { name: cell, exact: true }).click()
    await page.getByRole('button', { name: 'Drain cell' }).click()
    const dialog = page.getByRole('dialog')
    await dialog.getByText('Preview of changes').waitFor()
    await dialog.getByText(new RegExp(`^acme: ${cell} → `)).waitFor()
    expect(await cellOf('acme')).toBe(cell) // only previewed so far
    await dialog.getByRole('button', { name: 'Drain cell' }).click()
    for (const tab of [page, second]) {
      const drain = tab.getByRole('article', { name: `Drain of cell ${cell}` })
      await drain.getByText('1 of 1 workspaces moved').waitFor({ timeout: timeoutMs / 2 })
      await drain.getByText(/^.*Completed at/).waitFor()
    }
    expect(await cellOf('acme')).not.toBe(cell)
    await to(page, 'Overview')
    await page.getByRole('row', { name: new RegExp(`^${cell} healthy cordoned \\D*0`) }).waitFor()

    await page.getByRole('article', { name: `Cell ${cell}` }).getByRole('button', { name: 'Undo drain' }).click()
    await dialog.getByText('Will move back: primaries 1, standbys 0.').waitFor()
    await dialog.getByRole('button', { name: 'Undo drain' }).click()
    await page.getByRole('row', { name: new RegExp(`^${cell} healthy active \\D*1`) }).waitFor()
  })
})

describe('a read-only operator', () => {
  it('sees the current state and the permission required to change it', async () => {
    const token = (await command('token', 'create', 'viewer', '--scope', 'read')).trim()
    const page = await enter(await link(token))
    await page.getByRole('link', { name: 'us-1', exact: true }).click()
    const drain = page.getByRole('button', { name: 'Drain cell' })
    expect(await drain.getAttribute('aria-disabled')).toBe('true')
    expect(await drain.getAttribute('title')).toContain('scope “move”')
    await drain.click({ force: true })
    expect(await page.getByRole('dialog').count()).toBe(0)
    // The server enforces the permission independently of the UI.
    const cordon = () =>
      page.evaluate(async () => {
        const answer = await fetch('/parley.control.v1.ControlService/SetCellState', {
          method: 'POST',
          headers: { 'Content-Type': 'application/json', 'Parley-Console': '1' },
          body: JSON.stringify({ id: 'us-1', state: 'cordoned' }),
        })
        return answer.status
      })
    let status = 0
    await until('a leader answers', 60_000, async () => (status = await cordon()) !== 503)
    expect(status).toBe(403)
  })
})

describe('changes', () => {
  it('are previewed, show errors next to their fields, and require typing the name to delete', async () => {
    const page = await enter(await link())
    await to(page, 'Workspaces')
    await page.getByRole('button', { name: 'Create workspace' }).click()
    const dialog = page.getByRole('dialog')
    await dialog.getByLabel('Slug').fill('No Good')
    await dialog.getByText(/^Enter up to 40 lowercase letters/).waitFor()
    expect(await dialog.getByRole('button', { name: 'Create workspace' }).isDisabled()).toBe(true)
    await dialog.getByLabel('Slug').fill('initech')
    for (const leave of [() => page.keyboard.press('Escape'), () => page.goBack()]) {
      await leave()
      await dialog.getByRole('button', { name: 'Keep editing' }).click()
      expect([await dialog.getByLabel('Slug').inputValue(), new URL(page.url()).pathname]).toEqual([
        'initech',
        '/workspaces',
      ])
    }
    await dialog.getByText(/^Workspace initech will be created in cell /).waitFor()
    await dialog.getByRole('button', { name: 'Create workspace' }).click()
    await page.getByRole('heading', { name: 'initech' }).waitFor()
    await page.getByRole('button', { name: /^Show more: initech/ }).click()
    await page.getByRole('menuitem', { name: 'Delete workspace' }).click()
    await dialog.getByText(/permanently deleted/).waitFor()
    const erase = dialog.getByRole('button', { name: 'Delete workspace' })
    expect(await erase.isDisabled()).toBe(true)
    await dialog.getByLabel(/^Type “initech”/).fill('initech')
    await erase.click()
    await page.getByRole('heading', { name: 'Workspaces' }).waitFor()
    await until('it is gone', 30_000, async () => !(await command('workspace', 'list')).includes('initech'))
    await to(page, 'Audit log')
    await page.getByLabel('Action', { exact: true }).fill('workspace.delete')
    await page
      .getByRole('row', { name: /workspace\.delete/ })
      .first()
      .waitFor()
  })
})

describe('the workspace list', () => {
  it('is sorted from the keyboard, and keeps the focus', async () => {
    await command('workspace', 'create', '--slug', 'aardvark', '--region', 'us')
    const page = await enter(await link())
    await to(page, 'Workspaces')
    await page.locator('h1:focus', { hasText: 'Workspaces' }).waitFor()
    const first = page.getByRole('rowheader').first()
    await page.getByRole('button', { name: 'Name' }).press('Enter')
    await first.getByText('aardvark').waitFor()
    await page.keyboard.press('Enter')
    await first.getByText('aardvark').waitFor({ state: 'hidden' })
    expect(await page.getByRole('columnheader', { name: 'Name' }).getAttribute('aria-sort')).toBe('descending')
    await command('workspace', 'delete', 'aardvark', '--yes')
  })
})

describe('a move', () => {
  it('is previewed with a warning if it changes the region', async () => {
    const page = await enter(await link())
    await page.goto(new URL('/workspaces/acme', page.url()).href)
    await page.getByRole('button', { name: /^Move/ }).first().click()
    await page.getByRole('dialog').getByRole('combobox').selectOption('us/us-1')
    await page.getByText('The data leaves region eu, and the home region becomes us.').waitFor()
  })

  it('waits after a precopy of 2h without an error, and offers no actions once it is undone', async () => {
    await command('workspace', 'create', '--slug', 'umbrella', '--region', 'eu', '--standby', 'none')
    const source = await cellOf('umbrella')
    const page = await enter(await link())
    await page.goto(new URL('/workspaces/umbrella', page.url()).href)
    const dialog = page.getByRole('dialog')
    const confirm = async (name: string) => {
      await dialog.getByRole('button', { name }).click()
      await dialog.waitFor({ state: 'hidden' })
    }
    await page.getByRole('button', { name: 'Move workspace' }).click()
    await dialog.locator('select:focus').waitFor()
    await dialog.getByLabel(/^Precopy/).fill('soon')
    await dialog.getByText(/^Enter a duration such as 2h/).waitFor()
    await dialog.getByLabel(/^Precopy/).fill('2h')
    await dialog.getByLabel(/^Max write pause/).fill('7,5')
    await dialog.getByText('Understood as 7.5 s').waitFor()
    await dialog.getByText(/^The move will wait for “Cut over now”/).waitFor()

    // An incomplete date has an empty value, which would start the move now.
    await dialog.getByLabel('Start time').press('1')
    await dialog.getByRole('button', { name: 'Move workspace' }).click()
    await dialog.locator('input:focus:invalid').press('Backspace')
    await confirm('Move workspace')

    const away = page.getByRole('article', { name: `umbrella: ${source} →` })
    await away.getByText('ready for cutover', { exact: true }).waitFor()
    expect(await page.locator('main').innerText()).not.toMatch(/reporting errors|parley migration/)
    expect(await cellOf('umbrella')).toBe(source)
    await away.getByRole('button', { name: 'Cut over now' }).click()
    await confirm('Cut over now')
    await away.getByRole('button', { name: 'Move back' }).click()
    await confirm('Move back')
    const back = page.getByRole('article', { name: new RegExp(`^umbrella: .* → ${source}$`) })
    await back.getByRole('button', { name: 'Move back' }).waitFor()
    expect(await away.getByRole('button').count()).toBe(0)
  })

  it('is audited with the name of the workspace and a time zone', async () => {
    const page = await enter(await link())
    await to(page, 'Audit log')
    const row = page.getByRole('row').filter({ has: page.locator('strong', { hasText: 'acme' }) })
    expect(await row.first().getByRole('cell').first().innerText()).toMatch(/\s([A-Z]{3,5}|GMT\S+)$/)
  })
})

describe('a standby', () => {
  it('is previewed, becomes ready, and takes over in a failover', async () => {
    await command('workspace', 'create', '--slug', 'hooli', '--region', 'us')
    const primary = await cellOf('hooli')
    const standby = primary === 'us-1' ? 'us-2' : 'us-1'
    const page = await enter(await link())
    await page.getByRole('list', { name: 'Unprotected workspaces' }).getByRole('link', { name: 'hooli' }).click()
    const card = page.getByRole('region', { name: 'Standby and backup' })
    await card.getByText('no standby').waitFor()
    await card.getByText('off', { exact: true }).waitFor()

    const dialog = page.getByRole('dialog')
    await card.getByRole('button', { name: 'Set standby' }).click()
    await dialog.getByRole('combobox').selectOption(standby)
    await dialog.getByText(`Workspace hooli will get a standby in cell ${standby}.`).waitFor()
    await dialog.getByRole('button', { name: 'Set standby' }).click()
    await card.getByText('ready', { exact: true }).waitFor({ timeout: timeoutMs / 2 })

    await card.getByRole('button', { name: 'Fail over workspace' }).click()
    await dialog.getByText(`hooli: ${primary} → ${standby}`).waitFor()
    expect(await cellOf('hooli')).toBe(primary) // only previewed so far
    await dialog.getByRole('button', { name: 'Fail over workspace' }).click()
    await card.getByRole('link', { name: primary }).click({ timeout: timeoutMs / 2 })
    expect(await cellOf('hooli')).toBe(standby)
    await card.getByRole('rowheader', { name: standby }).waitFor()
  })
})

describe('every screen', () => {
  const screens = ['/', '/cells/eu-1', '/workspaces', '/workspaces/acme', '/moves', '/events', '/control', '/audit']

  it.each(['light', 'dark'] as const)('passes axe, in the %s theme', async (colorScheme) => {
    const page = await enter(await link())
    await page.emulateMedia({ colorScheme })
    for (const path of screens) {
      await page.goto(new URL(path, page.url()).href)
      await page.getByRole('heading', { level: 1 }).waitFor()
      // The page's Content Security Policy blocks other scripts, so run axe through browser automation.
      const findings =
        await page.evaluate(`${axe.source}; axe.run(document, { resultTypes: ['violations'] }).then((r) =>
        r.violations.map((v) => v.id + ': ' + v.nodes.map((n) => n.html).slice(0, 3).join(' ')))`)
      expect(findings, path).toEqual([])
    }
  })
})
