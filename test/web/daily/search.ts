import { expect } from 'vitest'
import { until } from '../cluster'
import type { User } from '../user'
import { button, shot, type Feature } from './feature'

const text = 'Two rollouts were cancelled'

/** Repeats a search until the index has the message. */
async function finds({ messages }: User, query: string) {
  await until(`"${query}" finds the message`, 30_000, async () => {
    await messages.getByRole('searchbox').fill(query)
    await messages.getByRole('searchbox').press('Enter')
    await messages.getByRole('listitem').filter({ hasText: text }).waitFor({ timeout: 2_000 })
    return true
  })
}

export default {
  use: {
    async 'matches word forms and prefixes, and completes from:'({ cluster, ann }) {
      await cluster.post('bob', 'general', [text])
      await button(ann.messages, 'Search').click()
      await finds(ann, 'rollout cancel')
      await finds(ann, 'rollo*')
      const field = ann.messages.getByRole('searchbox')
      await field.fill('rollo* from:b')
      await ann.messages.getByRole('option', { name: /bob/ }).waitFor()
      await field.press('Tab')
      expect(await field.inputValue()).toBe('rollo* from:bob ')
      await field.pressSequentially('in:')
      await ann.messages.getByRole('option', { name: '#general' }).waitFor()
      await shot(ann, 'search')
      await ann.open('general')
    },
  },
  async verify({ ann }) {
    await button(ann.messages, 'Search').click()
    await finds(ann, 'rollo* cancelling from:bob')
    await ann.open('general')
  },
} satisfies Feature
