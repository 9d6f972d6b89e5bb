import { expect, it } from 'vitest'
import { EmojiModel } from './emoji.svelte'

it('loads the table when the picker reads the groups', async () => {
  const emoji = new EmojiModel()
  await expect.poll(() => emoji.groups[0]?.name, { timeout: 50_000 }).toBe('Smileys')
})

it('resolves skin tones', async () => {
  const emoji = new EmojiModel()
  await emoji.load()
  const names = ['wave::skin-tone-3', 'handshake::skin-tone-2-6', 'tada::skin-tone-3']
  expect(names.map((name) => emoji.symbol(name))).toEqual(['👋🏼', '🫱🏻‍🫲🏿', ''])
})
