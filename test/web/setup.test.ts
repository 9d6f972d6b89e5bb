import { spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Browser } from 'playwright-core'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { defects } from './axe'
import { freePorts, parley, until } from './cluster'
import { openBrowser, User } from './user'

const data = mkdtempSync(join(tmpdir(), 'parley-web-'))
let server: ChildProcess
let browser: Browser
let link = ''

beforeAll(async () => {
  let output = ''
  server = spawn(parley, ['serve', '--data', data, '--url', `http://127.0.0.1:${await freePorts(1)}`])
  for (const stream of [server.stdout, server.stderr]) stream?.on('data', (chunk) => (output += String(chunk)))
  browser = await openBrowser()
  await until('parley serve is up', 90_000, () => {
    if (server.exitCode !== null) throw new Error(`parley serve exited:\n${output}`)
    return output.includes('Parley is up')
  })
  link = /\S+#setup=\S+/.exec(output)?.[0] ?? ''
})

afterAll(async () => {
  await browser?.close()
  if (server?.kill()) await once(server, 'exit')
  rmSync(data, { recursive: true })
})

test('the first user creates the workspace and becomes its owner', async () => {
  const ann = await User.create(browser)
  const { page } = ann
  await page.emulateMedia({ reducedMotion: 'reduce' }) // axe must not measure colors during a transition
  const heading = (name: string) => page.getByRole('heading', { name }).waitFor()
  const click = (name: string) => page.getByRole('button', { name, exact: true }).click()

  await page.goto(link.slice(0, -1))
  await heading('This link doesn’t work')

  await page.goto(link)
  await click('Create workspace')
  await page.getByRole('alert').getByText('Enter a name.').waitFor()
  await page.getByLabel('Workspace name').fill('Müller <b>& Söhne')
  await page.getByText('is muller-b-sohne.').waitFor()
  expect(await defects(page, 'setup')).toEqual([])
  await page.setViewportSize({ width: 360, height: 740 })
  expect(await defects(page, 'setup-phone')).toEqual([])
  await page.setViewportSize({ width: 1280, height: 800 })
  await click('Create workspace')
  await heading('Join Müller <b>& Söhne')

  // She leaves before she has an account, and opens the link again.
  await page.goto(link)
  await page.getByText('it has no owner yet').waitFor()
  await page.getByText('is muller-b-sohne.').waitFor()
  expect(await defects(page, 'setup-resume')).toEqual([])
  await click('Create your account')
  await page.getByLabel('Full name').fill('Ann Müller')
  await page.getByLabel('Email address').fill('ann@example.com')
  await page.getByLabel('Password', { exact: true }).fill('a long enough passphrase')
  await click('Create account')
  await page.getByRole('textbox', { name: /^Message.*general/ }).waitFor()

  await page.goto(link)
  await heading('Parley is already set up')
  expect(await defects(page, 'setup-used')).toEqual([])
  expect(ann.errors).toEqual([])
})
