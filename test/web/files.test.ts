import { createHash, randomBytes } from 'node:crypto'
import { readFileSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Browser, Locator } from 'playwright-core'
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest'
import { Cluster, FaultProxy } from './cluster'
import { fixture, silence } from './media'
import { draftOf, openBrowser, User } from './user'

/** Ann, at a European edge, shares files with Bob, at the American edge. */
const cluster = new Cluster()
const timeout = 30_000
let browser: Browser
let ann: User
let bob: User

beforeAll(async () => {
  await Promise.all([cluster.start(), openBrowser().then((b) => (browser = b))])
  bob = await enter('bob', 'us')
})

afterEach(async () => {
  await ann.close()
  expect([...ann.errors, ...bob.errors.splice(0)]).toEqual([])
})

afterAll(async () => {
  await browser?.close()
  await cluster.stop()
})

async function enter(name: string, region = 'eu', at = '') {
  const user = await User.createSignedIn(browser, await cluster.link(name, region, at))
  await user.open('general')
  return user
}

const button = (u: User, name: string) => u.page.getByRole('button', { name, exact: true })
const attach = (u: User, name: string, buffer: Buffer) =>
  u.messages.locator('input[type=file]').setInputFiles({ name, mimeType: 'application/octet-stream', buffer })
const hash = (data: Buffer) => createHash('sha256').update(data).digest('hex')

/** Returns a JPEG of the given width. */
const photo = (width: number) => bob.page.screenshot({ type: 'jpeg', clip: { x: 0, y: 0, width, height: 600 } })

/** Polls the width of the last image in `scope`, which is 0 until the browser has decoded it. */
function decodedWidth(scope: Locator) {
  const image = scope.locator('img').last()
  return expect.poll(() => image.evaluate((img: HTMLImageElement) => img.naturalWidth))
}

/** Downloads a file, and returns its name and hash. */
async function download(u: User, name: string) {
  const [file] = await Promise.all([u.page.waitForEvent('download'), button(u, `Download ${name}`).click()])
  return [file.suggestedFilename(), hash(readFileSync(await file.path()))]
}

test('a photo posted in one region opens in the other, also after a move', async () => {
  ann = await enter('ann')
  const name = '<b>Grüße & "猫".jpg'
  await attach(ann, name, await photo(1200))
  await ann.composer.press('Enter')
  await decodedWidth(button(bob, `View ${name}`)).toBeGreaterThan(0)

  // One photo is posted before the move, and one is only uploaded.
  await attach(ann, 'second.jpg', await photo(1000))
  await button(ann, 'Remove second.jpg').waitFor()
  await cluster.move(cluster.info.workspaces[0]?.cell === 'us-1' ? 'eu-1' : 'us-1')
  await ann.post('one more')
  await bob.sees('one more')
  await button(bob, 'Files').click()
  await bob.pane.getByTitle('second.jpg', { exact: true }).click()
  const viewer = bob.page.getByRole('dialog')
  await decodedWidth(viewer).toBe(1000)
  await bob.page.keyboard.press('ArrowRight')
  await viewer.getByRole('heading', { name }).waitFor()
  await decodedWidth(viewer).toBe(1200)
  await bob.page.keyboard.press('Escape')

  const message = ann.messages.getByRole('article').filter({ hasText: 'one more' })
  await message.focus()
  await message.press('Delete')
  await button(ann, 'Delete').click()
  await bob.pane.getByTitle('second.jpg', { exact: true }).waitFor({ state: 'detached' })
  await expect.poll(() => bob.storedData()).not.toContain('second.jpg')
  await bob.pane.getByRole('button', { name: 'Close' }).click()

  await ann.page.getByRole('button', { name: /^Your account/ }).click()
  await ann.page.getByRole('menuitem', { name: 'Edit profile' }).click()
  const picture = { name: 'me.jpg', mimeType: 'image/jpeg', buffer: await photo(600) }
  await ann.page.getByRole('dialog').locator('input[type=file]').setInputFiles(picture)
  await decodedWidth(bob.messages.locator('.avatar')).toBeGreaterThan(0)
  await button(ann, 'Remove picture').click()
  await bob.messages.locator('.avatar img').waitFor({ state: 'detached' })

  // The server decodes neither format. The browser converts the one that it can.
  const input = ann.page.getByRole('dialog').locator('input[type=file]')
  await input.setInputFiles({
    name: 'me.heic',
    mimeType: 'image/heic',
    buffer: Buffer.from('\0\0\0\x14ftypmif1....heic'),
  })
  await ann.page.getByText('the file has the type image/heic').waitFor()
  await input.setInputFiles({ name: 'me.avif', mimeType: 'image/avif', buffer: fixture('still.avif') })
  await decodedWidth(bob.messages.locator('.avatar')).toBeGreaterThan(0)
})

test('a truncated photo is shown as a file card', async () => {
  ann = await enter('ann')
  const whole = await photo(900)
  await attach(ann, 'cut.jpg', whole.subarray(0, whole.length / 4))
  await ann.post('a damaged photo')
  const message = ann.messages.getByRole('article').filter({ hasText: 'a damaged photo' })
  await message.getByRole('button', { name: 'Download cut.jpg' }).waitFor()
  expect(await message.locator('img:not(.avatar img)').count()).toBe(0)
})

test('an interrupted upload resumes, a later message follows it, and a refused one keeps the draft', async () => {
  const line = await new FaultProxy(cluster.edge('eu')).open()
  ann = await enter('ann', 'eu', line.url)
  const data = randomBytes(36 * 2 ** 20)
  const path = join(cluster.dir, 'backup.bin')
  writeFileSync(path, data)
  line.cutAfter(34 * 2 ** 20)
  await ann.messages.locator('input[type=file]').setInputFiles(path)
  await ann.post('the backup')
  await ann.page.getByText('The connection was lost. Try again').waitFor()
  expect(await draftOf(ann.composer)).toBe('')
  line.restore()
  const { promise: held, resolve: release } = Promise.withResolvers<void>()
  await ann.page.route('**/api/v1/uploads/*', (route) => held.then(() => route.continue()), { times: 1 })
  await button(ann, 'Retry upload of backup.bin').click()
  await ann.post('the next message')
  await ann.sees('the next message')
  release()
  await expect.poll(() => bob.texts(/^the (backup|next message)$/)).toEqual(['the backup', 'the next message'])
  expect(await download(bob, 'backup.bin')).toEqual(['backup.bin', hash(data)])
  expect(line.sent).toBeLessThan(1.25 * data.length)

  truncateSync(path, 2 ** 31) // a sparse file
  await ann.composer.fill('a larger one')
  await ann.messages.locator('input[type=file]').setInputFiles(path)
  await ann.page.getByRole('alert').getByText(/limit/).waitFor()
  expect([await draftOf(ann.composer), await button(ann, 'Send').isDisabled()]).toEqual(['a larger one', true])
  line.close()
})

test('an upload reports a full disk and an oversized image, and continues through a move', async () => {
  ann = await enter('ann')
  const uploads = '**/api/v1/uploads/*'
  await ann.page.route(uploads, (route) => route.fulfill({ status: 507, json: { kind: 'full' } }), { times: 1 })
  await attach(ann, 'minutes.txt', Buffer.from('Nothing was decided.'))
  await ann.page.getByText('The server is out of disk space').waitFor()
  await cluster.move('eu-2')
  // The upload must survive an error in its request for the offset.
  await ann.page.route(uploads, (route) => route.fulfill({ status: 503 }), { times: 1 })
  await button(ann, 'Retry upload of minutes.txt').click()
  await button(ann, 'Remove minutes.txt').waitFor()

  await attach(ann, 'huge.gif', Buffer.from('47494638396150c350c30000003b', 'hex')) // 50,000 × 50,000 pixels
  await ann.page.getByRole('alert').getByText('megapixels').waitFor()
  await button(ann, 'Remove huge.gif').click()
  await ann.composer.press('Enter')
  expect(await download(bob, 'minutes.txt')).toEqual(['minutes.txt', hash(Buffer.from('Nothing was decided.'))])
})

test('a retention period removes old messages from an open page and its cache', async () => {
  const created = { name: 'archive', import_digest: 'a'.repeat(64) }
  const { id } = await cluster.admin<{ id: string }>('channels', created)
  const messages = [100, 50, 5].map((days) => ({
    user_id: cluster.user('bob').id,
    ts: new Date(Date.now() - days * 86_400_000).toISOString(),
    text: `${days} days old`,
  }))
  await cluster.admin(`channels/${id}/import`, { from: 0, messages })
  await cluster.admin(`channels/${id}/import/finish`, {})
  await cluster.request('ann', `channels/${id}/join`, {})
  ann = await enter('ann')
  await ann.open('archive')
  await expect.poll(() => ann.storedData()).toContain('100 days old')

  await ann.page.getByTitle('Channel details').click()
  await button(ann, 'Change retention').click()
  await ann.page.getByLabel('Keep messages').selectOption('days')
  await ann.page.getByLabel('Days', { exact: true }).fill('30')
  await button(ann, 'Review').click()
  await ann.page.getByText('This permanently deletes 2 messages.').waitFor()
  await button(ann, 'Save and delete').click()
  await expect.poll(() => ann.texts(/^\d+ days old$/), { timeout: 3 * timeout }).toEqual(['5 days old'])
  await ann.sees('Messages and files are deleted after 30 days.')
  expect(await ann.storedData()).not.toMatch(/0 days old/)
})

test('uploads, images and downloads work after failover to another edge', async () => {
  const edge = await cluster.extraEdge()
  ann = await enter('ann', 'eu', edge.url)
  // The page registers the service worker after it has prepared for failover.
  await ann.page.evaluate(() => navigator.serviceWorker.ready)
  edge.kill()
  const page = Buffer.from('<script>alert(1)</script>')
  await attach(ann, 'page.html', page)
  await attach(ann, 'third.jpg', await photo(800))
  await ann.composer.press('Enter')
  await decodedWidth(button(bob, 'View third.jpg')).toBeGreaterThan(0)
  await decodedWidth(button(ann, 'View third.jpg')).toBeGreaterThan(0)
  expect(await download(ann, 'page.html')).toEqual(['page.html', hash(page)])

  await attach(ann, 'call.wav', silence())
  await ann.composer.press('Enter')
  await button(bob, 'Download call.wav').waitFor()
  await button(ann, 'Play call.wav').click()
  await expect.poll(() => ann.messages.locator('audio').evaluate((a: HTMLAudioElement) => a.duration)).toBe(1)

  // Views and panes that load on demand work too.
  await ann.page.getByTitle('Channel details').click()
  await ann.pane.getByRole('heading', { name: /members$/ }).waitFor()
  await button(ann, 'People').click()
  await ann.page.getByLabel('Search people').waitFor()
})
