import { expect, test } from 'vitest'
import { EmojiModel } from '../model/emoji.svelte'
import type { App, Channel, Workspace } from '../model/types'
import { channelNames, findSuggestions, findTrigger, linkChannels } from './complete'

test.each([
  ['hello @an', '@', 'an'],
  ['@', '@', ''],
  ['hi @Carla ', '@', 'Carla '],
  ['@bob and @Carla D', '@', 'Carla D'],
  ['see #dep', '#', 'dep'],
  ['(:ta', ':', 'ta'],
  ['שלום @an', '@', 'an'],
])('%j triggers autocomplete for %s%s', (text, kind, word) => {
  expect(findTrigger(text, text.length)).toEqual({ kind, word, start: text.length - word.length - 1, end: text.length })
})

test.each([
  'me@example',
  'at 10:30',
  ':',
  'a:b',
  '```\n@an',
  'hello ',
  '@ ann',
  '#dep loy',
  'port :8080',
  'well :-D',
  'ha :DD',
  'so :-1',
])('%j does not trigger autocomplete', (text) => {
  expect(findTrigger(text, text.length)).toBeUndefined()
})

test('channel mentions become links that omit the names of private channels', () => {
  const channel = (id: string, name: string, isPrivate = false) => ({ id, name, private: isPrivate }) as Channel
  const ws = { channels: [channel('C1', 'deploys'), channel('C2', 'board', true)] }
  expect(linkChannels('look at #deploys. and #board, not #unknown', ws)).toBe(
    'look at <#C1|deploys>. and <#C2>, not #unknown',
  )
  expect(linkChannels('`#deploys` https://x.org/#deploys <#C1|deploys>', ws)).toBe(
    '`#deploys` https://x.org/#deploys <#C1|deploys>',
  )
})

test.each(['தமிழ்', 'ข่าว', 'g++', 'f#', 'crème'])('#%s becomes a link', (name) => {
  const typed = `see _#${name.normalize('NFD')}_.`
  expect(channelNames(typed)).toContain(name)
  expect(linkChannels(typed, { channels: [{ id: 'C1', name, private: false }] })).toBe(`see _<#C1|${name}>_.`)
})

test.each([
  ['＠山田', '@', '山田'],
  ['＃rust', '#', 'rust'],
  ['お願いします、@山田', '@', '山田'],
  ['これは＠ya', '@', 'ya'],
])('%s starts a suggestion', (text, kind, word) => {
  expect(findTrigger(text, text.length)).toMatchObject({ kind, word })
})

test('suggests an emoji whose name was typed before the table had loaded', async () => {
  const app = { emoji: new EmojiModel() } as unknown as App
  const [first] = await findSuggestions({ kind: ':', word: 'tad', start: 0, end: 4 }, app, {} as Workspace, 'C1')
  expect(first?.label).toBe(':tada:')
})
