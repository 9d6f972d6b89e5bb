import { expect } from 'vitest'
import { draftOf, type User } from '../user'
import { act, button, dialog, gone, openNewChannel, row, shot, type Feature, type Team } from './feature'

const set = ({ cluster }: Team, flags: string) =>
  cluster.run('permissions', 'set', '--workspace', 'acme', ...flags.split(' '))
const openPage = ({ page }: User) => page.goto(new URL('/w/acme/admin/permissions', page.url()).href)
const item = ({ page }: User, name: string) => page.getByRole('menuitem', { name })
let channel = ''

export default {
  use: {
    async 'a topic change names its author'(team) {
      const { ann, bob } = team
      channel = await openNewChannel(team, 'rules')
      await ann.composer.fill('/topic House rules')
      await ann.composer.press('Enter')
      await bob.messages.getByText(/Topic set by ann/i).waitFor()
      await shot(bob, 'permissions-topic')
    },

    async 'an admin changes the permissions, and an open editor keeps its text'({ ann, bob }) {
      await bob.post('First thought')
      await act(row(bob.messages, 'First thought'), 'More actions', 'Edit message')
      await openPage(ann)
      for (const [label, value] of Object.entries({
        'Create public channels': 'admins',
        'Archive and unarchive channels': 'creator',
        'Use @channel': 'admins',
        'Edit messages': '0',
        'Invite people': 'members',
        'Manage user groups': 'members',
      }))
        await ann.page.getByLabel(label).selectOption(value)
      await shot(ann, 'permissions-admin')
      await button(ann.page, 'Save').click()
      await ann.page.getByText('Permissions saved').waitFor()

      const editor = bob.page.getByRole('textbox', { name: 'Edit message' })
      await editor.fill('Second thought')
      await editor.press('Enter')
      await bob.page.getByText('The time limit for editing').waitFor()
      expect(await draftOf(editor)).toBe('Second thought')
      await editor.press('Escape')
    },

    async 'a member sees only what is permitted, and a refused message keeps its text'({ bob }) {
      await bob.page.goto(new URL(`/w/acme/${channel}?about`, bob.page.url()).href)
      await button(bob.page, 'Invite people').waitFor()
      await bob.page.getByText(/Topic set by ann/i).waitFor()
      expect(await button(bob.page, /^Archive/).count()).toBe(0)
      await bob.composer.fill('@channel lunch is ready')
      await bob.composer.press('Enter')
      await bob.page.getByText('You can’t use @channel').waitFor()
      expect(await draftOf(bob.composer)).toBe('@channel lunch is ready')
      await shot(bob, 'permissions-refused')
      await bob.composer.fill('')

      await act(row(bob.messages, 'First thought'), 'More actions')
      await item(bob, 'Forward').waitFor()
      expect(await item(bob, 'Edit message').count()).toBe(0)
      await item(bob, 'Forward').click()
      await dialog(bob).getByLabel('Find a channel or person').fill('general')
      await bob.page.keyboard.press('Enter')
      await dialog(bob).getByLabel('Comment').fill('@here look at this')
      await button(dialog(bob), 'Forward').click()
      await dialog(bob).getByText('You can’t use @here').waitFor()
      await button(dialog(bob), 'Cancel').click()

      await button(bob.page, 'Add a channel').click()
      await item(bob, 'New channel').click()
      await dialog(bob).getByText('Only admins can create public channels').waitFor()
      await shot(bob, 'permissions-channel')
      await button(dialog(bob), 'Cancel').click()
    },

    async 'a member invites and manages groups'({ bob }) {
      await button(bob.page, 'Menu').click()
      await item(bob, 'Your invitations').click()
      await bob.page.getByRole('heading', { name: 'Invitations', exact: true }).waitFor()
      await button(bob.page, 'Invite people').click()
      await dialog(bob).getByLabel('Invite with').selectOption('link')
      await shot(bob, 'permissions-invite')
      await button(dialog(bob), 'Create link').click()
      await button(dialog(bob), 'Done').click()
      await bob.page.getByText('Link for one person').waitFor()
      await bob.page.getByRole('link', { name: 'User groups' }).click()
      await button(bob.page, 'New group').click()
      await dialog(bob).getByLabel('Handle', { exact: true }).fill('zookeepers')
      await button(dialog(bob), 'Create').click()
      await gone(dialog(bob))
      await button(bob.page, 'Edit @zookeepers').waitFor()
      await shot(bob, 'permissions-groups')
      await openPage(bob)
      await bob.page.getByText('Only admins can open this page').waitFor()
    },

    async 'the CLI previews and lifts the restrictions'(team) {
      expect(await set(team, '--manage-emoji admins --edit-window unlimited --dry-run')).toMatch(/window +unlimited/)
      await set(team, '--create-public-channels members --archive-channels members --notify-everyone everyone')
      await set(team, '--invite admins --manage-groups admins --edit-window 72h')
      const shown = await team.cluster.run('permissions', 'show', '--workspace', 'acme', '-o', 'json')
      expect(JSON.parse(shown)).toMatchObject({ manage_emoji: 'members', invite: 'admins', edit_window_s: 259_200 })
    },
  },

  async verify({ ann }) {
    await openPage(ann)
    const selected = ann.page.getByLabel('Edit messages').locator('option:checked')
    expect(await selected.textContent()).toBe('Up to 3 days after posting')
  },
} satisfies Feature
