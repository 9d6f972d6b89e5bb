import { afterEach, expect, test } from 'vitest'
import { language } from '../../ui/language.svelte'
import { responseError } from '../model/api'
import { serverMessage, serverPhrase } from '.'
import german from './de.json'
import { lookUp } from '../../ui/format-table'

afterEach(() => language.choose('en'))

const shown = async (problem: object) => (await responseError(Response.json(problem, { status: 400 }))).message

test('a search error is German, and keeps what the user typed', async () => {
  await language.choose('de')
  const detail = 'q: no channel that you can access matches in:owner'
  expect(await shown({ kind: 'invalid', field: 'q', detail })).toBe(
    'Kein Kanal, auf den du Zugriff hast, passt zu in:owner.',
  )
})

test.for([
  ['the name "$& {1}" is taken; choose another', 'Der Name „$& {1}“ ist vergeben. Wähle einen anderen.'],
  ['too many wrong codes; try again in 5 min', 'Es gab zu viele falsche Codes. Versuche es in 5 Min. erneut.'],
  ['you are no longer a member of the channel', 'Du bist kein Mitglied des Kanals mehr.'],
  ['my export.zip:3: unexpected end of file', 'my export.zip:3: Die Datei endet unerwartet.'],
  ['a message of a later release', 'Der Server meldet: a message of a later release'],
] as const)('translates %j', async ([text, want]) => {
  await language.choose('de')
  expect(serverMessage(text)).toBe(want)
})

test('an outage is described by its kind', async () => {
  await language.choose('de')
  expect(await shown({ kind: 'unavailable', detail: 'shard 3 has no owner' })).toMatch(/^Der Server ist vorübergehend/)
})

test('every German format is the one that matches its own texts', () => {
  for (const [format, translation] of Object.entries(german)) {
    const text = format.replaceAll('%s', '7').replaceAll('%q', '"7"').replaceAll('%d', '7')
    const want = translation.replace(/\{\d(:translate)?\}/g, '7')
    expect(lookUp(german, text)?.replaceAll('77', '7'), format).toBe(want.replaceAll('77', '7'))
  }
})

test.for([
  'ann@example.com is not a member of this workspace; ask a workspace admin for an invitation',
  'ann is a guest, and can only be in a conversation with users who share a channel; ask an admin to add everyone to one channel',
  'my export.zip has neither channels.json nor groups.json: is this a Slack export?',
  'report.pdf: a message of a later release',
])('does not change the case of the name in %j', (text) => {
  expect(serverMessage(text)).toBe(text)
})

test('an English message starts with a capital, and names no command', () => {
  expect(serverMessage('no such channel')).toBe('No such channel')
  const note =
    'users who are deactivated in Mattermost but active in Parley; deactivate them with `parley user deactivate`'
  expect(serverPhrase(note)).toBe(
    'people who are deactivated in Mattermost but active in Parley; deactivate them under Members',
  )
})
