import { expect } from 'vitest'
import { draftOf, type User } from '../user'
import { act, button, openNewChannel, row, shot, type Feature } from './feature'

const plan = [
  '**Release plan**, with details in [the wiki](https://wiki.example/plan):',
  `- Freeze the branch, ${'and tell everyone who still has an open change, '.repeat(3)}today`,
  '  1. Run the tests',
  '  2. Tag the commit',
  '- Ship it',
  '```go',
  '// Ship returns the version.',
  'func Ship(n int) string { return fmt.Sprint("v", n+1) }',
  '```',
].join('\n')
const log = Array.from({ length: 300 }, (_, n) => `Build log, line ${n}`).join('\n')

/** Checks the formatting of the plan, its participants, and the excerpt above the reply. */
async function seesPlan({ messages }: User) {
  const root = row(messages, 'Freeze the branch').first()
  await root.locator('strong', { hasText: 'Release plan' }).waitFor()
  expect(await root.getByRole('link', { name: 'the wiki' }).getAttribute('href')).toBe('https://wiki.example/plan')
  expect(await root.locator('ul > li > ol > li').allInnerTexts()).toEqual(['Run the tests', 'Tag the commit'])
  await root.locator('[data-syntax=keyword]', { hasText: 'func' }).waitFor()
  await button(root, /^1 reply/)
    .getByTitle(/bob/i)
    .waitFor()
  await button(messages, /^Replied to a thread: Release plan, with details in the wiki/).waitFor()
}

export default {
  use: {
    async 'formats and collapses messages, and summarizes a thread'(team) {
      const { ann, bob } = team
      await openNewChannel(team, 'formatting')
      await ann.post(log)
      await button(bob.messages, 'Show more').waitFor()
      await shot(bob, 'reading-collapsed')

      await ann.post(plan)
      await act(row(bob.messages, 'Freeze the branch'), 'Reply in thread')
      await bob.pane.getByText(/^(Today|\d+ \w+), \d/).waitFor()
      await bob.pane.getByRole('checkbox').check()
      await bob.pane.getByRole('textbox').fill('Looks good')
      await bob.pane.getByRole('textbox').press('Enter')
      await seesPlan(ann)
      await ann.messages.locator('[data-date]').waitFor()
      await shot(ann, 'reading-formatted')
      await button(bob.pane, 'Formatting').click()
      await button(bob.pane, 'Numbered list').click()
      expect(await draftOf(bob.pane.getByRole('textbox'))).toBe('1. ')
      await shot(bob, 'reading-thread')
    },
  },
  async verify({ ann }) {
    await ann.open('formatting')
    await seesPlan(ann)
    await button(ann.messages, 'Show more').waitFor()
  },
} satisfies Feature
