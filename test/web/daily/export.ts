import { expect } from 'vitest'
import type { Feature, Team } from './feature'

let sectionPath: string
let before: unknown[]

async function read({ cluster }: Team): Promise<unknown[]> {
  const items: unknown[] = []
  for (let after: string | undefined = ''; after !== undefined;) {
    const page: { items: { text?: string }[]; next?: string } = await cluster.request(
      'bob',
      `${sectionPath}?after=${after}`,
    )
    items.push(...page.items.filter((item) => item.text === 'For my records'))
    after = page.next
  }
  return items
}

const feature: Feature = {
  use: {
    async 'a member starts an export of their own data'(team) {
      const { cluster } = team
      const channel = await cluster.request<{ id: string }>('bob', 'channels', { name: 'records', private: true })
      await cluster.request('bob', `channels/${channel.id}/messages`, { text: 'For my records' })
      const { id } = await cluster.request<{ id: string }>('bob', 'users/me/exports', {})
      sectionPath = `users/me/exports/${id}/sections/messages_and_reactions`
      before = await read(team)
      expect(before).toHaveLength(1)
    },
  },

  async verify(team) {
    expect(await read(team)).toEqual(before)
  },
}

export default feature
