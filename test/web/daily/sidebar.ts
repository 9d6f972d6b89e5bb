import { expect } from 'vitest'
import { draftOf, User } from '../user'
import { button, dialog, gone, openNewChannel, row, shot, type Feature, type Team } from './feature'

const section = (u: User, name: string) => u.page.getByRole('navigation', { name, exact: true })
const entry = (u: User, title: string, name: string) =>
  section(u, title).getByRole('link', { name: new RegExp(`^${name}(,|$)`) })
const view = (u: User, name: string) => button(section(u, 'Activity'), new RegExp(`^${name}(,|$)`)).click()
const choose = (u: User, name: string) => u.page.getByRole('menuitem', { name, exact: true }).click()
const titles = (u: User) => u.page.locator('[data-section] h2').allInnerTexts()

async function sectionMenu(u: User, title: string, item: string) {
  await button(section(u, title), 'Section options').click()
  await choose(u, item)
}

async function enterName(u: User, name: string) {
  await dialog(u).getByRole('textbox').fill(name)
  await u.page.keyboard.press('Enter')
  await gone(dialog(u))
}

async function longPress(u: User, name: string) {
  const box = await u.channel(name).boundingBox()
  const devtools = await u.context.newCDPSession(u.page)
  await devtools.send('Input.dispatchTouchEvent', {
    type: 'touchStart',
    touchPoints: [{ x: box!.x + 40, y: box!.y + 8 }],
  })
  await u.page.getByRole('menu').waitFor()
  await devtools.send('Input.dispatchTouchEvent', {
    type: 'touchEnd',
    touchPoints: [],
  })
  await devtools.detach()
}

/** Ann's second device. */
let phone: User
let alerts: string

const post = ({ cluster }: Team, name: string, text: string) =>
  cluster.request<{ message_id: string }>(name, `channels/${alerts}/messages`, {
    text,
  })

const feature: Feature = {
  use: {
    async 'stars and sections follow the user to another device'(team) {
      const { cluster, ann } = team
      phone = await User.createSignedIn(ann.context.browser()!, await cluster.link('ann', 'us'))
      for (const name of ['side-starred', 'side-project']) await cluster.request('ann', 'channels', { name })

      await ann.channel('side-starred').click({ button: 'right' })
      await ann.page.getByRole('menu').waitFor()
      await choose(ann, 'Star')
      await entry(phone, 'Starred', 'side-starred').waitFor()

      await phone.channel('side-project').evaluate((item) => item.scrollIntoView({ block: 'center' }))
      await longPress(phone, 'side-project')
      await choose(phone, 'Move to a new section')
      await enterName(phone, 'Work')
      await entry(ann, 'Work', 'side-project').click({ button: 'right' })
      await choose(ann, 'Star')
      await entry(ann, 'Starred', 'side-project').click({ button: 'right' })
      await choose(ann, 'Unstar')
      await entry(ann, 'Work', 'side-project').waitFor()

      await sectionMenu(ann, 'Work', 'Rename section')
      await enterName(ann, 'Projects')
      await sectionMenu(ann, 'Projects', 'New section')
      await enterName(ann, 'Later')
      await sectionMenu(ann, 'Later', 'Move up')
      await expect.poll(() => titles(phone)).toEqual(['Starred', 'Later', 'Projects', 'Channels', 'Direct messages'])

      await entry(ann, 'Projects', 'side-project').focus()
      await ann.page.keyboard.press('Shift+F10')
      await ann.page.getByRole('menu').waitFor()
      await shot(ann, 'sidebar-menu')
      await ann.page.keyboard.press('Escape')
      await gone(ann.page.getByRole('menu'))
      await entry(ann, 'Projects', 'side-project').press('ContextMenu')
      await ann.page.getByRole('menuitem', { name: 'Move to Later' }).press('Enter')
      await entry(ann, 'Later', 'side-project').and(ann.page.locator(':focus')).waitFor()

      await sectionMenu(phone, 'Later', 'Delete section')
      await button(dialog(phone), 'Delete section').click()
      await ann.channel('side-project').click({ button: 'right' })
      await choose(ann, 'Move to Projects')
      await entry(phone, 'Projects', 'side-project').waitFor()
      await button(section(ann, 'Projects'), 'Projects').click()
      await gone(entry(phone, 'Projects', 'side-project'))
    },

    async 'a draft follows the user, and is gone everywhere once it is sent'(team) {
      const { ann, bob } = team
      alerts = await openNewChannel(team, 'side-alerts')
      await phone.open('side-alerts')
      await ann.composer.fill('The disk is')
      await expect.poll(() => draftOf(phone.composer)).toBe('The disk is')
      await phone.post('The disk is full')
      await bob.sees('The disk is full')
      await expect.poll(() => draftOf(ann.composer)).toBe('')

      await entry(phone, 'Starred', 'side-starred').click()
      await phone.page.getByRole('textbox', { name: /^Message.*side-starred/ }).fill('Agenda for Monday')
      await view(ann, 'Drafts')
      await ann.messages.getByText('Agenda for Monday').waitFor()
      await shot(ann, 'sidebar-drafts')
      expect(phone.errors).toEqual([])
      await phone.close()
    },

    async 'Unreads lists new messages, and Esc marks a channel as read'(team) {
      const { ann } = team
      await post(team, 'bob', 'Backup failed')
      await view(ann, 'Unreads')
      await ann.sees('Backup failed')
      await post(team, 'bob', 'Backup restarted')
      await ann.sees('Backup restarted')
      await shot(ann, 'sidebar-unreads')
      await button(ann.messages, 'Mark as read: side-alerts').click()
      await gone(ann.messages.getByText('Backup failed'))

      await ann.open('side-alerts')
      await row(ann.messages, 'Backup failed').press('u')
      const unread = entry(ann, 'Channels', 'side-alerts, 2 unread messages')
      await unread.waitFor()
      await ann.composer.press('Escape')
      await gone(unread)
    },

    async 'the author sees who reacted'(team) {
      const { ann, bob } = team
      await view(ann, 'Mentions')
      await button(ann.messages, 'Reactions').click()
      await row(bob.messages, 'The disk is full').press('r')
      await bob.page.getByRole('searchbox').fill('eyes')
      await button(bob.page, 'eyes').first().click()
      await ann.messages.getByRole('listitem').filter({ hasText: 'The disk is full' }).getByText(/^bob/i).waitFor()
      await shot(ann, 'sidebar-reactions')
    },

    async 'one tab plays the sound for a mention'(team) {
      const { ann } = team
      await ann.page.keyboard.press('Control+,')
      await dialog(ann).getByRole('switch', { name: 'Play a sound' }).click()
      await shot(ann, 'sidebar-sound')
      await ann.page.keyboard.press('Escape')
      const second = await ann.context.newPage()
      await second.goto(ann.page.url())
      await second.getByRole('heading', { name: 'Reactions', exact: true }).click()
      await second.getByText('The disk is full').waitFor()
      const notes: string[] = []
      for (const page of [ann.page, second]) {
        page.on('console', (message) => message.text() === 'note' && notes.push(message.text()))
        await page.evaluate(() => {
          const { start } = OscillatorNode.prototype
          OscillatorNode.prototype.start = function (when) {
            console.log('note')
            start.call(this, when)
          }
        })
      }
      // Turning the sound on has played it, and a tab plays it at most every 2 s.
      await second.waitForTimeout(2_000)
      await post(team, 'bob', '@ann please look')
      await expect.poll(() => notes.length).toBeGreaterThanOrEqual(2)
      await second.waitForTimeout(1_000)
      expect(notes).toHaveLength(2)
      await second.close()
      await ann.open('side-alerts')
      await ann.page.getByRole('link', { name: 'side-alerts', exact: true }).waitFor()
    },
  },

  async verify({ ann }) {
    await entry(ann, 'Starred', 'side-starred').waitFor()
    await section(ann, 'Projects').getByRole('button', { name: 'Projects', expanded: false }).click()
    await entry(ann, 'Projects', 'side-project').waitFor()
    await view(ann, 'Drafts')
    await ann.messages.getByText('Agenda for Monday').waitFor()
    expect(await ann.messages.getByText('The disk is').count()).toBe(0)
    await view(ann, 'Mentions')
    await button(ann.messages, 'Reactions').click()
    await ann.sees('The disk is full')
    await ann.page.keyboard.press('Control+,')
    await dialog(ann).getByRole('switch', { name: 'Play a sound', checked: true }).waitFor()
  },
}

export default feature
