import { expect } from 'vitest'
import { until } from '../cluster'
import { draftOf, type User } from '../user'
import { act, button, dialog, gone, openNewChannel, row, shot, type Feature } from './feature'

const item = (u: User, text: string) => u.page.getByRole('listitem').filter({ hasText: text })
const openList = (u: User) => button(u.page.getByRole('navigation'), 'Scheduled').click()

async function sendLater(u: User, scope: User['pane'], choice: string) {
  await button(scope, 'Schedule message').click()
  await u.page.getByRole('menuitem', { name: choice }).click()
}

export default {
  use: {
    async 'schedules a message and a reply, and keeps the draft after a time in the past'(team) {
      const { ann } = team
      await openNewChannel(team, 'later')
      await ann.post('Please review the budget')
      await ann.composer.fill('Good morning, team')
      await sendLater(ann, ann.messages, 'Custom time')
      await dialog(ann).getByLabel('Date and time').fill('2020-01-01T09:00')
      await button(dialog(ann), 'Schedule').click()
      await dialog(ann).getByText('in the past').waitFor()
      await shot(ann, 'schedule-time')
      await button(dialog(ann), 'Cancel').click()
      expect(await draftOf(ann.composer)).toBe('Good morning, team')
      await button(ann.messages, 'Schedule message').click()
      await shot(ann, 'schedule-menu')
      await ann.page.getByRole('menuitem', { name: 'Monday' }).click()
      await expect.poll(() => draftOf(ann.composer), { timeout: 30_000 }).toBe('')
      await ann.messages.getByText('Your message will be sent on').waitFor()

      await act(row(ann.messages, 'Please review'), 'Reply in thread')
      const reply = ann.pane.getByRole('textbox')
      await reply.fill('Any news?')
      await sendLater(ann, ann.pane, 'Tomorrow')
      await expect.poll(() => draftOf(reply), { timeout: 30_000 }).toBe('')
      await ann.pane.getByText('Your message will be sent on').waitFor()
      await button(ann.pane, /^Close/).click()
    },
    async 'sets reminders, and receives one as a direct message'({ ann }) {
      await act(row(ann.messages, 'Please review'), 'More actions', 'Remind me')
      await button(dialog(ann), 'In 3 hours').waitFor()
      await shot(ann, 'remind')
      await button(dialog(ann), 'In 3 hours').click()
      await gone(dialog(ann))
      for (const args of ['#later every weekday at 9am to post an update', 'me in 2 seconds to stretch']) {
        await ann.composer.fill(`/remind ${args}`)
        await ann.messages.getByText(args.split(' to ')[1]!, { exact: true }).waitFor() // the preview
        await ann.composer.press('Enter')
        await ann.messages
          .getByText(new RegExp(`Set a reminder.*${args.split(' to ')[1]}`))
          .first()
          .waitFor()
      }
      await ann.page.getByRole('link', { name: /^Parleybot, .*1/ }).waitFor()
      await ann.composer.fill('/remind list')
      await ann.composer.press('Enter')
      await ann.messages.getByText('Your reminders').first().waitFor()
      await shot(ann, 'remind-list')
    },
    async 'edits and deletes scheduled messages'({ ann }) {
      await openList(ann)
      await button(item(ann, 'Good morning'), 'Edit').click()
      await dialog(ann).getByLabel('Text').fill('Good morning, everyone')
      await button(dialog(ann), 'Save').click()
      await item(ann, 'Good morning, everyone').waitFor()
      await item(ann, 'Reply in #later').waitFor()
      await shot(ann, 'scheduled')
      await button(item(ann, 'Any news?'), 'Delete').click()
      await button(dialog(ann), 'Delete').click()
      await gone(item(ann, 'Any news?'))
    },
  },
  async verify({ cluster, ann }) {
    await openList(ann)
    await item(ann, 'Good morning, everyone').waitFor()
    await item(ann, 'post an update').getByText('Every weekday').waitFor()
    expect(await item(ann, 'Any news?').count()).toBe(0)
    await button(ann.page, 'Open the message').click()
    await ann.sees('Please review the budget')

    // On a slow machine, the time can pass before the request arrives.
    await until('the reminder is set', 30_000, async () => {
      const at = new Date(Date.now() + 1_000)
      await cluster.request('ann', 'scheduled', { kind: 'reminder', text: 'walk', at, client_msg_id: 'walk' })
      return true
    })
    await ann.page.getByRole('link', { name: /^Parleybot/ }).click()
    await ann.sees('Reminder: walk')
    expect(await row(ann.messages, 'Reminder: stretch').count()).toBe(1)
    await button(row(ann.messages, 'Reminder: walk'), 'Mark as complete').click()
    await row(ann.messages, 'Reminder: walk').getByText('Completed').waitFor()

    await openList(ann)
    await button(item(ann, 'Good morning, everyone'), 'Send now').click()
    await button(dialog(ann), 'Send now').click()
    await gone(item(ann, 'Good morning, everyone'))
    await button(ann.page, 'Open the message').click()
    await ann.sees('Good morning, everyone')
  },
} satisfies Feature
