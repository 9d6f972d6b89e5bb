import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Locator } from 'playwright-core'
import { expect } from 'vitest'
import { animatedGif, fixture, recordVideo, silence } from '../media'
import type { User } from '../user'
import { act, button, gone, openNewChannel, row, shot, type Feature } from './feature'

const file = (name: string, content: Buffer | string) => ({
  name,
  mimeType: 'application/octet-stream',
  buffer: Buffer.from(content),
})
const pdf = `%PDF-1.4
1 0 obj <</Type/Catalog/Pages 2 0 R>> endobj
2 0 obj <</Type/Pages/Kids[3 0 R]/Count 1>> endobj
3 0 obj <</Type/Page/Parent 2 0 R/MediaBox[0 0 200 100]>> endobj
trailer <</Root 1 0 R>>`
const named = (u: User, name: string) => u.page.getByRole('dialog', { name, exact: true })
const decoded = (image: Locator) =>
  expect.poll(() => image.evaluate((img: HTMLImageElement) => img.naturalWidth)).toBeGreaterThan(0)
const loaded = (player: Locator) =>
  expect.poll(() => player.evaluate((p: HTMLMediaElement) => p.readyState)).toBeGreaterThan(0)

async function send(u: User, text: string, ...files: ReturnType<typeof file>[]) {
  await u.messages.locator('input[type=file]').setInputFiles(files)
  await u.post(text)
  await row(u.messages, text).waitFor()
}

const feature: Feature = {
  use: {
    async 'media plays or has a preview, and otherwise keeps its card'(team) {
      const { ann, bob } = team
      await openNewChannel(team, 'media')
      await send(ann, 'Animations', file('a.gif', animatedGif(90)), file('b.webp', fixture('animated.webp')))
      await send(
        ann,
        'Recordings',
        file('clip.webm', await recordVideo(ann.page)),
        file('photo.avif', fixture('still.avif')),
        file('call.wav', silence()),
        file('hosts.csv', 'host,owner\n<b>db-1</b>,Zoë\n'),
        file('broken.mp4', '\0\0\0\x14ftypisom\0\0\0\0iso2'),
        file('plan.pdf', pdf),
      )
      const gif = button(bob.messages, 'View a.gif')
      await expect.poll(() => gif.locator('img').getAttribute('src')).toContain('/content')
      await loaded(bob.messages.locator('video[aria-label="clip.webm"]'))
      await loaded(bob.messages.locator('audio'))
      await decoded(bob.messages.getByRole('img', { name: 'photo.avif' }))
      await bob.messages.getByText('<b>db-1</b>,Zoë').waitFor()
      await expect.poll(() => bob.messages.locator('video').count()).toBe(1)
      await button(bob.messages, 'Download broken.mp4').waitFor()
      await shot(bob, 'media')

      await bob.page.emulateMedia({ reducedMotion: 'reduce' })
      await gif.locator('[data-badge=GIF]').waitFor()
      await button(bob.messages, 'View b.webp').locator('[data-badge=Animation]').waitFor()
      expect(await gif.locator('img').getAttribute('src')).toContain('/thumbnail')

      await bob.page.emulateMedia({ reducedMotion: null })

      const [response, tab] = await Promise.all([
        bob.context.waitForEvent('response', (r) => r.url().endsWith('&inline=1')),
        bob.context.waitForEvent('page'),
        bob.messages.getByTitle('plan.pdf', { exact: true }).click(),
      ])
      expect(response.headers()['content-disposition']).toMatch(/^inline/)
      await tab.close()
    },

    async 'a member adds an emoji, and an open client shows it without a reload'(team) {
      const { ann, bob } = team
      await openNewChannel(team, 'emoji')
      await ann.post('Shipped :blink:')
      await ann.sees('Shipped :blink:')

      await button(bob.messages, 'Emoji').click()
      await button(bob.page, 'Add or manage').click()
      await button(named(bob, 'Custom emoji'), 'Add emoji').click()
      const form = named(bob, 'Add emoji')
      await form.getByLabel('Image').setInputFiles(file('tada.gif', Buffer.alloc(300_000)))
      await button(form, 'Add emoji').click()
      await form.getByText('larger than the limit of 256 KiB').waitFor()
      await form.getByLabel('Image').setInputFiles(file('tada.gif', animatedGif(0)))
      await button(form, 'Add emoji').click()
      await form.getByText('taken by the standard emoji').waitFor()
      await shot(bob, 'emoji-add')
      await form.getByLabel('Name').fill('blink')
      await form.getByLabel('Name').press('Enter')
      await gone(form)
      await decoded(ann.messages.getByRole('img', { name: ':blink:' }))
    },

    async 'emoji are imported in the browser and with the CLI, aliased and deleted'({ cluster, bob }) {
      const manager = named(bob, 'Custom emoji')
      const list = JSON.stringify({ ok: true, emoji: { flag2: 'alias:quadrants', hooray: 'alias:tada' } })
      await manager
        .locator('input[multiple]')
        .setInputFiles([
          file('Quadrants.webp', fixture('animated.webp')),
          file('list.json', list),
          file('logo.svg', ''),
        ])
      await manager.getByText('Added 3 emoji. 0 already existed, and 1 failed.').waitFor()
      writeFileSync(join(cluster.dir, 'from_cli.gif'), animatedGif(200))
      await cluster.run('emoji', 'import', join(cluster.dir, 'from_cli.gif'), '--workspace', 'acme')
      await manager.getByText(':from_cli:').waitFor()
      expect(await button(manager, 'Delete :from_cli:').count()).toBe(0)

      await button(manager, 'Add alias').click()
      await named(bob, 'Add alias').getByLabel('Existing emoji').fill('blink')
      await named(bob, 'Add alias').getByLabel('Name').fill('blinky')
      await bob.page.keyboard.press('Enter')
      await manager.getByText('Alias for :blink:').waitFor()
      await shot(bob, 'emoji-manage')
      await button(manager, 'Delete :flag2:').click()
      await button(named(bob, 'Delete :flag2:'), 'Delete').click()
      await gone(manager.getByText(':flag2:'))
      await button(manager, 'Close').click()
    },

    async 'custom emoji work in completion, reactions and statuses'({ ann, bob }) {
      await ann.composer.pressSequentially('Looks good :quadr')
      await decoded(ann.page.getByRole('option', { name: ':quadrants:' }).locator('img'))
      await ann.composer.press('Enter')
      await ann.composer.press('Enter')
      await decoded(bob.messages.getByRole('img', { name: ':quadrants:' }))

      await act(row(bob.messages, 'Looks good'), 'Add reaction')
      await decoded(button(bob.page, 'blinky').locator('img'))
      await shot(bob, 'emoji-picker')
      await bob.page.keyboard.press('Escape')
      await act(row(bob.messages, 'Looks good'), 'Add reaction')
      await bob.page.getByRole('searchbox', { name: 'Search emoji' }).fill('blinky')
      await bob.page.keyboard.press('Enter')
      await decoded(button(ann.messages, ':blinky: 1 reaction').locator('img'))

      await ann.page.getByRole('button', { name: /^Your account/ }).click()
      await ann.page
        .getByRole('menuitem', { name: /status$/ })
        .first()
        .click()
      await ann.page.getByRole('dialog').getByLabel('Status', { exact: true }).fill('Blinking')
      await button(ann.page.getByRole('dialog'), 'Emoji').click()
      await button(ann.page, 'blink').click()
      await button(ann.page.getByRole('dialog'), 'Save').click()
      await decoded(bob.messages.getByRole('img', { name: 'Blinking' }).locator('img').first())
      await shot(bob, 'emoji-messages')
      await ann.page.getByRole('button', { name: /^Your account/ }).click()
      await ann.page.getByRole('menuitem', { name: 'Clear status' }).click()
    },
  },

  async verify({ bob }) {
    await bob.open('emoji')
    await decoded(bob.messages.getByRole('img', { name: ':blink:' }))
    await decoded(bob.messages.getByRole('img', { name: ':quadrants:' }))
    await decoded(button(bob.messages, ':blinky: 1 reaction').locator('img'))
    await bob.open('media')
    await loaded(bob.messages.locator('video[aria-label="clip.webm"]'))
  },
}

export default feature
