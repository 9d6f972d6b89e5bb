import { expect } from 'vitest'
import type { User } from '../user'
import { button, dialog, gone, openNewChannel, shot, type Feature } from './feature'

const bookmarks = (u: User) => u.page.getByRole('navigation', { name: 'Bookmarks' })
const notice = (u: User, text: RegExp) => u.messages.getByRole('listitem').filter({ hasText: text })
const menuItem = (u: User, name: string) => u.page.getByRole('menuitem', { name, exact: true })
const visit = (u: User, path: string) => u.page.goto(new URL(`/w/acme/${path}`, u.page.url()).href)
const search = (u: User) => u.page.getByRole('searchbox')

/** The ID of the channel that Ann makes private. */
let merger = ''

async function openCard(user: User, name: string) {
  await button(user.page, 'People').click()
  await search(user).fill(name)
  await user.messages.getByRole('button', { name: new RegExp(`@${name}\\b`) }).click()
}

export default {
  use: {
    async 'a topic has links and emoji, and members share bookmarks'(team) {
      const { ann, bob } = team
      await openNewChannel(team, 'handbook')
      await ann.page.getByRole('heading', { level: 1 }).click()
      await button(ann.pane, 'Settings').click()
      await dialog(ann).getByLabel('Topic').fill(':mega: Read https://example.com/handbook')
      await button(dialog(ann), 'Save').click()
      await bob.messages.getByRole('link', { name: 'https://example.com/handbook' }).waitFor()
      await bob.messages.getByRole('img', { name: ':mega:' }).waitFor()

      await button(ann.pane, 'Add bookmark').click()
      await dialog(ann).getByLabel('Link').fill('ftp://example.com')
      await button(dialog(ann), 'Save').click()
      await dialog(ann).getByRole('alert').getByText('must be an http').waitFor()
      await shot(ann, 'bookmark-dialog')
      await dialog(ann).getByLabel('Link').fill('example.com/old')
      await button(dialog(ann), 'Save').click()
      await bookmarks(bob).getByRole('link', { name: 'example.com/old' }).waitFor()

      await button(bookmarks(bob), 'Add bookmark').click()
      await dialog(bob).getByLabel('Link').fill('https://example.com/roadmap')
      await bob.page.keyboard.press('Enter')
      await button(bookmarks(ann), 'Actions for example.com/roadmap').click()
      await menuItem(ann, 'Edit bookmark').click()
      await dialog(ann).getByLabel('Title').fill('Roadmap')
      await button(dialog(ann), 'Save').click()
      await bookmarks(bob).getByRole('link', { name: 'Roadmap', exact: true }).waitFor()
      await shot(bob, 'bookmarks')
      await shot(ann, 'channel-details')
      await button(bookmarks(ann), 'Actions for example.com/old').click()
      await menuItem(ann, 'Remove bookmark').click()
      await button(dialog(ann), 'Remove').click()
      await gone(bookmarks(bob).getByRole('link', { name: 'example.com/old' }))
    },

    async 'a user learns who added them, also if they were offline'({ cluster, bob }) {
      const add = async (name: string) => {
        const { id } = await cluster.request<{ id: string }>('ann', 'channels', { name })
        await cluster.request('ann', `channels/${id}/members`, {
          user_ids: ['bob', 'carol'].map((u) => cluster.user(u).id),
        })
      }
      const url = bob.page.url()
      await bob.page.goto('about:blank')
      await add('offsite')
      await bob.page.goto(url)
      await button(bob.page, /^Channel updates/).click()
      await notice(bob, /ann.* added you to #offsite/i).waitFor()
      await add('retro')
      await notice(bob, /ann.* added you to #retro/i).waitFor()
      await bob.page.getByRole('link', { name: /^offsite, .*New/ }).waitFor()
      await shot(bob, 'channel-notice')
      await bob.open('offsite')
      await gone(bob.page.getByRole('link', { name: /^offsite, .*New/ }))
    },

    async 'an admin archives a channel, makes one private and renames the workspace'({ cluster, ann, bob }) {
      merger = (await cluster.request<{ id: string }>('ann', 'channels', { name: 'merger' })).id
      await cluster.request('ann', `channels/${merger}/messages`, { text: 'The terms of the merger' })
      await visit(bob, merger)
      await bob.sees('The terms of the merger')

      await visit(ann, 'admin/channels')
      await button(ann.page, 'Actions for #retro').click()
      await menuItem(ann, 'Archive').click()
      await button(dialog(ann), 'Archive').click()
      await shot(ann, 'admin-channels')
      await search(ann).fill('#merg')
      await gone(button(ann.page, 'Actions for #retro'))
      await button(ann.page, 'Actions for #merger').click()
      await menuItem(ann, 'Make private').click()
      await shot(ann, 'make-private')
      await button(dialog(ann), 'Make private').click()
      await ann.messages.getByRole('listitem').getByText('private', { exact: true }).waitFor()
      await button(bob.page, 'Join').click()
      await button(bob.page, 'Back to channels').waitFor()
      await button(bob.page, /^Channel updates/).click()
      await button(notice(bob, /ann.* archived #retro/i), 'Dismiss notice').click()
      await gone(notice(bob, /archived #retro/))
      await bob.open('handbook')

      await ann.page.getByRole('link', { name: 'Settings' }).click()
      await ann.page.getByLabel('Workspace name').fill('Acme Labs')
      await button(ann.page, 'Rename').click()
      await expect.poll(() => ann.page.title()).toContain('Acme Labs')
      await ann.page.getByLabel('Workspace icon').fill('🧪')
      await button(ann.page, 'Set icon').click()
      await ann.page.getByText('icon was saved').waitFor()
      await shot(ann, 'workspace-name')
      await button(ann.page, 'Back to chat').click()
    },

    async 'the directory opens a profile with contact details, and a direct message'({ cluster, ann, bob }) {
      const users = Array.from({ length: 60 }, (_, i) => ({ name: `temp${100 + i}`, guest: true }))
      const zoe = { name: 'a.zoe', display_name: 'Zoë Adler', title: 'Designer', email: 'zoe@example.com' }
      await cluster.admin('users', { users: [...users, { ...zoe, origin: 'slack:T1/U1', guest: true }] })
      await openCard(bob, 'bob')
      await button(dialog(bob), 'Edit profile').click()
      const editor = bob.page.getByRole('dialog', { name: 'Edit profile' })
      await editor.getByLabel('Pronouns').fill('he/him')
      await editor.getByLabel('Phone').fill('+1 555 0100')
      await shot(bob, 'edit-profile')
      await button(editor, 'Save').click()
      await gone(editor)

      await button(ann.page, 'People').click()
      await button(ann.page, 'Next').waitFor()
      await shot(ann, 'people')
      await button(ann.page, 'Next').click()
      await ann.messages
        .getByRole('listitem')
        .last()
        .getByRole('button', { name: /@a\.zoe/ })
        .click()
      await dialog(ann).getByRole('link', { name: 'zoe@example.com' }).waitFor()
      await shot(ann, 'profile-card')
      await ann.page.keyboard.press('Escape')
      await search(ann).fill('bob')
      await button(ann.messages, /^Message bob/i).click()
      await ann.page.getByRole('textbox', { name: /^Message bob/i }).waitFor()
    },
  },

  async verify({ cluster, ann, bob }) {
    expect(await bob.page.title()).toContain('Acme Labs')
    const noticesOf = async (user: string) => {
      const page = await cluster.request<{ notices: { kind: string; channel_name: string }[] }>(user, 'channel_notices')
      return page.notices.map((n) => `${n.kind} ${n.channel_name}`).filter((text) => /offsite|retro/.test(text))
    }
    expect(await noticesOf('carol')).toEqual(['archived retro', 'added offsite'])
    expect(await noticesOf('bob')).toEqual([])
    await bob.open('handbook')
    const roadmap = bookmarks(bob).getByRole('link', { name: 'Roadmap' })
    expect(await roadmap.getAttribute('href')).toBe('https://example.com/roadmap')
    await visit(bob, merger)
    await button(bob.page, 'Back to channels').waitFor()
    await visit(ann, 'admin/settings')
    await expect.poll(() => ann.page.getByLabel('Workspace icon').inputValue()).toBe('🧪')
    await button(ann.page, 'Back to chat').click()
    await openCard(ann, 'bob')
    await dialog(ann).getByText('he/him').waitFor()
    expect(await dialog(ann).getByRole('link', { name: '+1 555 0100' }).getAttribute('href')).toBe('tel:+15550100')
  },
} satisfies Feature
