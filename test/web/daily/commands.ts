import { expect } from 'vitest'
import { draftOf, type User } from '../user'
import { button, openNewChannel, shot, type Feature } from './feature'

const secret = 'I think the plan is terrible'
const template = 'https://meet.example.com/{room}'
const posted = ['/usr/bin/env', '/tmp is full', 'waves', String.raw`no idea ¯\_(ツ)_/¯`]

const result = (user: User, text: string) => user.messages.getByRole('note').filter({ hasText: text }).waitFor()
const calls = (user: User) => user.messages.getByRole('link', { name: 'Join call' })

async function startCall(user: User, count: number) {
  await user.context.route('https://meet.example.com/*', (route) => route.fulfill({ body: 'A call' }))
  await button(user.messages, 'Start a call').click()
  const [tab] = await Promise.all([user.context.waitForEvent('page'), button(user.page, 'Start call').click()])
  await tab.waitForURL('https://meet.example.com/*')
  await tab.close()
  await user.context.unroute('https://meet.example.com/*')
  await calls(user)
    .nth(count - 1)
    .waitFor()
}

async function expectRefused(user: User, typed: string, hint: string) {
  await user.post(typed)
  await user.messages.getByText(hint).waitFor()
  expect(await draftOf(user.composer)).toBe(typed)
}

export default {
  use: {
    async 'completes and runs commands, and never posts an unknown one'(team) {
      const { ann, bob } = team
      await openNewChannel(team, 'commands')
      await ann.composer.pressSequentially('/')
      await ann.page.getByRole('option', { name: /^\/topic text/ }).waitFor()
      await shot(ann, 'commands-completion')
      await ann.composer.pressSequentially('ms')
      await ann.page.getByRole('option', { name: /^\/topic/ }).waitFor({ state: 'detached' })
      await ann.page.getByRole('option', { name: /^\/msg/, selected: true }).waitFor()
      await ann.composer.press('Tab')
      expect(await draftOf(ann.composer)).toBe('/msg ')
      await ann.sees('Send a message to a user or another channel')
      await ann.post(`/msg @bob ${secret}`)
      await result(ann, 'Sent your message to')

      for (const text of ['/usr/bin/env', ' /tmp is full', '/me waves', '/shrug no idea']) await ann.post(text)
      for (const text of posted) await bob.sees(text)
      await ann.composer.pressSequentially('/remi')
      await ann.page.getByRole('option', { name: /^\/remind/ }).waitFor()
      await ann.post('/remind me to water the plants in 3 days')
      await result(ann, 'water the plants')
      await ann.post('/topic Set by a command')
      await bob.sees('Set by a command')

      await expectRefused(ann, '/dnd soon', 'Usage: /dnd 30 minutes')
      await expectRefused(ann, `/mgs @bob ${secret}`, '/mgs isn’t a command')
      await shot(ann, 'commands-unknown')
      await ann.page.route('**/commands*', (route) => route.abort())
      await expectRefused(ann, `/msg @bob ${secret}`, 'needs a connection to run /msg')
      await ann.page.unroute('**/commands*')

      const file = {
        name: 'plan.txt',
        mimeType: 'text/plain',
        buffer: Buffer.from('plan'),
      }
      await ann.messages.locator('input[type=file]').setInputFiles(file)
      await expectRefused(ann, `/dm @bob ${secret}`, 'A command can’t have files')
      await button(ann.messages, /^(Remove|Cancel).*plan\.txt/).click()
      await ann.composer.fill('')
      expect(await bob.texts(new RegExp(secret))).toEqual([])
    },

    async 'runs commands in a thread'({ bob }) {
      const root = bob.messages.getByRole('article').filter({ hasText: '/usr/bin/env' })
      await root.hover()
      await button(root, 'Reply in thread').click()
      const input = bob.pane.getByRole('textbox')
      for (const [typed, shown] of [
        ['/me replies', /^replies$/],
        ['/topic no', /affects the whole channel/],
        ['/nothing', /isn’t a command/],
      ] as const) {
        await input.fill(typed)
        await input.press('Enter')
        await bob.pane.getByText(shown).waitFor()
      }
      await input.fill('')
    },

    async 'posts a call link once an admin has set the template'({ ann, bob }) {
      await expectRefused(bob, '/call', 'Ask an admin to set them up')
      expect(await button(bob.messages, 'Start a call').count()).toBe(0)
      await button(ann.messages, 'Start a call').click()
      await button(ann.page, 'Open settings').click()
      const field = ann.page.getByLabel('Link template')
      await field.fill('https://meet.example.com/')
      await field.press('Enter')
      await ann.page.getByText('must contain {room}').waitFor()
      await field.fill(template)
      await field.press('Enter')
      await ann.page.getByText('Calls are set up.').waitFor()
      await shot(ann, 'calls-settings')

      await ann.page.goBack()
      await startCall(ann, 1)
      await bob.composer.press('Enter')
      await calls(ann).nth(1).waitFor()
      const links = await Promise.all((await calls(ann).all()).map((link) => link.getAttribute('href')))
      for (const link of links) expect(link).toMatch(/^https:\/\/meet\.example\.com\/\w{26}$/)
      expect(new Set(links).size).toBe(2)
      expect(await ann.texts(/^App$/)).toEqual([])
      await shot(ann, 'calls')
    },
  },

  async verify({ ann, bob }) {
    await bob.open('commands')
    for (const text of posted) await bob.sees(text)
    await startCall(bob, 3)
    await ann.post('/dm @bob')
    await ann.sees(secret)
  },
} satisfies Feature
