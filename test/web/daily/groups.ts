import { expect } from 'vitest'
import { draftOf, type User } from '../user'
import { button, dialog, gone, openNewChannel, row, shot, type Feature } from './feature'

const channel = 'paging'
const waiting = { timeout: 30_000 }
const badge = (user: User) => expect.poll(() => user.channel(channel).getAttribute('aria-label'), waiting)

async function showsMembers(user: User) {
  await button(row(user.messages, 'the disk is full'), '@oncall').click()
  await dialog(user).getByRole('listitem').filter({ hasText: 'Carla Diaz' }).waitFor()
  await dialog(user).getByText('2 members').waitFor()
}

export default {
  use: {
    async 'an admin creates a group, and a taken handle is refused'(team) {
      const { cluster, ann } = team
      await cluster.admin('users', { users: [{ name: 'cdiaz', display_name: 'Carla Diaz' }] })
      await openNewChannel(team, channel)
      await ann.page.goto(new URL('/w/acme/admin/groups', ann.page.url()).href)
      await button(ann.page, 'New group').click()
      const field = (name: string) => dialog(ann).getByLabel(name, { exact: true })
      await field('Handle').fill('Bob')
      await field('Name').fill('On call')
      await field('Description').fill('Responds to pages at night')
      for (const name of ['bob', 'Carla']) {
        await field('Add members').fill(name)
        await dialog(ann).getByRole('option', { name }).first().click()
      }
      await button(dialog(ann), 'Create').click()
      await dialog(ann).getByText('a user has the name @bob').waitFor()
      await field('Handle').fill('oncall')
      await button(dialog(ann), 'Create').click()
      await gone(dialog(ann))
      await shot(ann, 'groups-admin')
      await button(ann.page, 'Edit @oncall').click()
      await button(dialog(ann), 'Remove Carla Diaz').waitFor()
      await shot(ann, 'groups-edit')
      await button(dialog(ann), 'Cancel').click()
      await button(ann.page, 'Back to chat').click()
    },

    async 'a group and a full name complete, and the mention has a badge'({ ann, bob }) {
      await Promise.all([ann.open(channel), bob.open('general')])
      await ann.composer.pressSequentially('@onc')
      await ann.page.getByRole('option', { name: /@oncall/ }).waitFor()
      await ann.composer.press('Tab')
      await ann.composer.pressSequentially('the disk is full, ask @Carla D')
      await ann.page.getByRole('option', { name: /Carla Diaz/ }).waitFor()
      await ann.composer.press('Enter')
      expect(await draftOf(ann.composer)).toBe('@oncall the disk is full, ask @Carla Diaz ')
      await ann.composer.press('Enter')
      await badge(bob).toContain('1 mention')
      await bob.open(channel)
      await button(row(bob.messages, 'the disk is full'), '@Carla Diaz').waitFor()
      await showsMembers(bob)
      await shot(bob, 'groups-card')
      await bob.page.keyboard.press('Escape')
      await gone(dialog(bob))
    },

    async 'a keyword from another device has a badge'({ cluster, ann, bob }) {
      await badge(bob).not.toContain('mention')
      await bob.open('general')
      await fetch(`${cluster.edge('eu')}/api/v1/notifications/settings`, {
        method: 'PATCH',
        headers: { Authorization: `Bearer ${cluster.user('bob').token}`, 'Content-Type': 'application/json' },
        body: JSON.stringify({ keywords: ['brownout'] }),
      })
      await ann.post('A brownout has begun')
      await badge(bob).toContain('1 mention')
    },
  },

  async verify({ ann, bob }) {
    await badge(bob).toContain('1 mention')
    await ann.open(channel)
    await ann.post('@oncall after the failover')
    await badge(bob).toContain('2 mentions')
    await bob.page.getByRole('button', { name: /^Mentions/ }).click()
    for (const text of ['the disk is full', 'A brownout has begun', 'after the failover'])
      await bob.messages.getByText(text).waitFor()
    await showsMembers(ann)
  },
} satisfies Feature
